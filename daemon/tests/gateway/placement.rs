//! Placement rules: where work goes, and what holds when they change. Each test has a node of its own, with eight partitions.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use bravo_api::proto::{self, cluster_client::ClusterClient, enqueue_result::Outcome, jobs_client::JobsClient};
use bravo_cluster::homes;
use bravo_model::Name;
use bravo_model::placement::{Rule, Share};
use http::Method;
use serde_json::{Value, json};

use crate::harness::{Answer, bytes_at, call_at, own_node};

const PLACEMENT: &str = "/api/v1/placement";
const JOBS: &str = "/api/v1/jobs";
const WORKFLOWS: &str = "/api/v1/workflows";

struct Node(SocketAddr);

impl Node {
    async fn start() -> Self {
        Self(own_node(|_| ()).await.0)
    }

    async fn get(&self, path: &str) -> Value {
        call_at(self.0, Method::GET, path, &[], "").await.ok()
    }

    async fn put(&self, path: &str, body: Value) -> Answer {
        call_at(self.0, Method::PUT, path, &[], body.to_string()).await
    }

    /// Posts under this idempotency key, or under none if it is empty.
    async fn post(&self, path: &str, key: &str, body: &Value) -> Answer {
        let header = [("idempotency-key", key)];
        call_at(self.0, Method::POST, path, if key.is_empty() { &[] } else { &header }, body.to_string()).await
    }

    /// Sends all projects to one partition, or removes the rules.
    async fn place_all(&self, partition: Option<u16>) {
        let rules = Vec::from_iter(partition.map(|partition| rule("*", partition)));
        self.put(PLACEMENT, json!({"rules": rules})).await.ok();
    }

    async fn enqueue(&self, key: &str, jobs: &[Value]) -> Vec<String> {
        let answer = self.post(JOBS, key, &json!({"jobs": jobs})).await.ok();
        answer["jobs"].as_array().unwrap().iter().map(|job| job["id"].as_str().unwrap().to_owned()).collect()
    }

    async fn workflow(&self, key: &str, body: &Value) -> String {
        self.post(WORKFLOWS, key, body).await.ok()["id"].as_str().unwrap().to_owned()
    }

    async fn lease_all(&self, queue: &str) -> usize {
        let leased = self.post(&format!("/api/v1/queues/{queue}/lease"), "", &json!({"max": 1_000})).await.ok();
        leased["jobs"].as_array().unwrap().len()
    }
}

fn rule(project: &str, partition: u16) -> Value {
    json!({"projects": [project], "partitions": [{"partition": partition}]})
}

fn job(project: &str) -> Value {
    json!({"queue": "q", "project_id": project})
}

fn workflow(project: &str) -> Value {
    json!({"project_id": project, "tasks": [{"id": "t", "queue": "tasks"}]})
}

fn partition(id: &str) -> u16 {
    id[1..].split_once('-').unwrap().0.parse().unwrap()
}

fn partitions(ids: &[String]) -> Vec<u16> {
    ids.iter().map(|id| partition(id)).collect()
}

#[test]
fn weights_are_kept_and_as_much_as_they_allow_stays_at_home() {
    let shares = [(1, 1), (4, 9), (6, 30)].map(|(partition, weight)| Share { partition, weight });
    let rule = Rule { projects: Vec::new(), partitions: shares.into(), replica_reads: false };
    let (mut got, mut stayed) = ([0u32; 8], [0u32; 8]);
    // A multiple of all that a draw is divided by, so that the shares are exact.
    let draws = 40 * 232;
    for (home, draw) in (0..8).flat_map(|home| (0..draws).map(move |draw| (home, draw))) {
        let partition = rule.partition(home, 8, u64::from(draw));
        got[usize::from(partition)] += 1;
        stayed[usize::from(partition)] += u32::from(partition == home);
    }
    let unit = 8 * draws / 40;
    assert_eq!(got, [0, unit, 0, 0, 9 * unit, 0, 30 * unit, 0]);
    assert_eq!(stayed, [0, unit, 0, 0, draws, 0, draws, 0]);
}

#[tokio::test]
async fn new_work_goes_where_the_first_rule_of_its_project_says() {
    let node = Node::start().await;
    let weighed = json!({"projects": ["big-*"], "partitions": [{"partition": 6, "weight": 3}, {"partition": 7}]});
    let rules = [rule("big-one", 5), weighed, json!({"projects": ["free"]}), rule("*", 2)];
    node.put(PLACEMENT, json!({"rules": rules})).await.ok();
    for key in ["", "a", "b", "c/1"] {
        let ids = node.enqueue(key, &[job("small"), job("big-one"), job("big-one2")]).await;
        assert!(matches!(partitions(&ids)[..], [2, 5, 6 | 7]), "{ids:?}");
        assert_eq!(partition(&node.workflow(key, &workflow("big-one")).await), 5);
    }
    assert_eq!(partitions(&node.enqueue("k", &[job("free")]).await), [homes::idempotency_home("free", "k", 8)]);
    for is_keyed in [false, true] {
        let mut placed = Vec::new();
        for n in 0..200 {
            let key = if is_keyed { format!("producer-{n}/1") } else { String::new() };
            placed.extend(partitions(&node.enqueue(&key, &[job("big-two")]).await));
        }
        let in_6 = placed.iter().filter(|partition| **partition == 6).count();
        assert!((115..185).contains(&in_6) && placed.iter().all(|partition| *partition >= 6), "{placed:?}");
    }
    let mut of_one_producer = BTreeSet::new();
    for n in 0..20 {
        of_one_producer.extend(partitions(&node.enqueue(&format!("one/{n}"), &[job("big-two")]).await));
    }
    assert_eq!(of_one_producer.len(), 1);

    // A stream's producer is told of keys that live with its jobs.
    let mut client = JobsClient::connect(format!("http://{}", node.0)).await.unwrap();
    let mut send = async |prefix: &str| {
        let jobs = vec![proto::NewJob { queue: "q".into(), project_id: "big-one".into(), ..Default::default() }];
        let batch = proto::EnqueueBatch { jobs, idempotency_key: format!("{prefix}/1"), ..Default::default() };
        let mut answers = client.enqueue_stream(tokio_stream::iter([batch])).await.unwrap().into_inner();
        let answer = answers.message().await.unwrap().unwrap();
        assert!(matches!(&answer.outcome, Some(Outcome::Enqueued(made)) if partition(&made.jobs[0].id) == 5));
        answer.key_prefix
    };
    let away = ["p", "q", "r"].into_iter().find(|prefix| homes::key_home("big-one", prefix, 8) != 5).unwrap();
    let better = send(away).await;
    assert_eq!(homes::key_home("big-one", &better, 8), 5);
    assert_eq!(send(&better).await, "");
}

#[tokio::test]
async fn a_repetition_gets_its_first_answer_whichever_rules_it_meets() {
    let node = Node::start().await;
    let ordered = json!({"queue": "q", "project_id": "p", "order_key": "o"});
    let calls = [vec![job("p")], vec![job("p"), job("other"), ordered]];
    // Among these is no rule, one for the key's home, and one for each other partition.
    let rules: Vec<Option<u16>> = (0..8).map(Some).chain([None]).collect();
    let mut first = Vec::new();
    for round in 0..rules.len() {
        for (place, rule) in rules.iter().enumerate() {
            // In the first round each key meets the rule of its number, in later ones all others.
            node.place_all(*rule).await;
            let own = (place + round) % rules.len();
            let mut answers = Vec::new();
            for (call, jobs) in calls.iter().enumerate() {
                answers.extend(node.enqueue(&format!("producer/{own}-{call}"), jobs).await);
            }
            answers.push(node.workflow(&format!("start-{own}"), &workflow("p")).await);
            if round == 0 {
                first.push(answers);
            } else {
                assert_eq!(answers, first[own], "first under {:?}, then under {rule:?}", rules[own]);
            }
        }
    }
    // Of the jobs with the order key one is given.
    assert_eq!((node.lease_all("q").await, node.lease_all("tasks").await), (9 * 3 + 1, 9));
    for own in 0..9 {
        let other = node.post(JOBS, &format!("producer/{own}-0"), &json!({"queue": "else", "project_id": "p"})).await;
        assert_eq!(other.code(), "idempotency_key_reuse");
    }
    // Also where a new call would be refused.
    node.put("/api/v1/quotas/p", json!({"jobs_max": 0})).await.ok();
    assert_eq!(node.post(WORKFLOWS, "new", &workflow("p")).await.code(), "rate_limited");
    for (own, first) in first.iter().enumerate() {
        assert_eq!(node.enqueue(&format!("producer/{own}-0"), &calls[0]).await, first[..1]);
        assert_eq!(Some(&node.workflow(&format!("start-{own}"), &workflow("p")).await), first.last());
    }
}

/// As when it comes to a node that has yet to learn of a limit.
#[tokio::test]
async fn a_repetition_gets_its_first_answer_whichever_limits_of_queues_it_meets() {
    let node = Node::start().await;
    // It waits until the new cluster has placement.
    node.place_all(None).await;
    let jobs = [json!({"queue": "q", "order_key": "line"}), job("p"), json!({"queue": "other"})];
    let all = async || {
        let mut ids = Vec::new();
        for key in ["a", "b", "c", "d", "e", "f"] {
            ids.push(node.enqueue(key, &jobs).await);
            ids.push(node.enqueue(&format!("{key}-alone"), &jobs[1..2]).await);
        }
        ids
    };
    node.put("/api/v1/queues/q", json!({"max_ready": 1_000})).await.ok();
    let first = all().await;
    node.put("/api/v1/queues/q", json!({})).await.ok();
    node.put("/api/v1/queues/other", json!({"max_ready": 1_000})).await.ok();
    assert_eq!(all().await, first);
}

#[tokio::test]
async fn keys_and_limits_hold_across_changes_and_a_refused_call_leaves_its_key_free() {
    let node = Node::start().await;
    node.put("/api/v1/queues/limited", json!({"max_in_flight": 2})).await.ok();
    node.put("/api/v1/queues/keyed", json!({"concurrency_per_key": 1})).await.ok();
    let keyed = |field: &str| json!({"queue": "keyed", field: "k"});
    let jobs = [keyed("unique_key"), keyed("order_key"), keyed("concurrency_key"), json!({"queue": "limited"})];
    let home = |queue| homes::queue_home(&Name::parse("queue", queue).unwrap(), 8);
    let mut unique = BTreeSet::new();
    for (n, rule) in [None, Some(1), Some(2), Some(3)].into_iter().enumerate() {
        node.place_all(rule).await;
        for key in [String::new(), format!("key-{n}")] {
            let ids = node.enqueue(&key, &jobs).await;
            assert_eq!(partitions(&ids), [home("keyed"), home("keyed"), home("keyed"), home("limited")]);
            unique.insert(ids[0].clone());
        }
    }
    assert_eq!((unique.len(), node.lease_all("keyed").await, node.lease_all("limited").await), (1, 3, 2));

    node.put("/api/v1/queues/tasks", json!({})).await.ok();
    node.post("/api/v1/queues/tasks/drain", "", &json!({})).await.ok();
    let key = ["a", "b", "c"].into_iter().find(|key| homes::key_home("p", key, 8) != 3).unwrap();
    let refused = node.post(JOBS, key, &json!({"queue": "tasks", "project_id": "p"})).await;
    assert_eq!(node.post(WORKFLOWS, key, &workflow("p")).await.code(), refused.code());
    assert_eq!(partitions(&node.enqueue(key, &[job("p")]).await), [3]);
    let other = json!({"project_id": "p", "tasks": [{"id": "t", "queue": "open"}]});
    assert_eq!(partition(&node.workflow(key, &other).await), 3);
}

#[tokio::test]
async fn rules_are_checked_versioned_audited_and_backed_up() {
    let node = Node::start().await;
    assert_eq!(node.get(PLACEMENT).await, json!({"rules": [], "version": 0}));
    let shares = |shares: Value| json!([{"projects": ["p"], "partitions": shares}]);
    for (rules, field) in [
        (json!([rule("p", 8)]), "rules[0].partitions[0].partition:"),
        (json!([rule("p", 1), rule("a*b", 1)]), "rules[1].projects[0]:"),
        (json!([{"projects": []}]), "rules[0].projects:"),
        (shares(json!([{"partition": 1, "weight": 0}])), "rules[0].partitions[0].weight:"),
        (shares(json!([{"partition": 1}, {"partition": 1}])), "rules[0].partitions[1].partition:"),
        (json!(vec![rule("p", 1); 101]), "rules:"),
        (json!([{"projects": vec!["p"; 1_001]}]), "rules:"),
    ] {
        let answer = node.put(PLACEMENT, json!({"rules": rules})).await;
        assert_eq!(answer.code(), "invalid_argument");
        assert!(answer.json()["detail"].as_str().unwrap().starts_with(field), "{}", answer.text);
    }
    assert_eq!(node.put(PLACEMENT, json!({})).await.code(), "invalid_argument", "no rules are removed by mistake");
    let first = node.put(PLACEMENT, json!({"rules": [rule("p", 4)], "version": 0})).await.ok();
    let second = node.put(PLACEMENT, first.clone()).await.ok();
    assert_eq!(node.put(PLACEMENT, first).await.code(), "conflict");
    assert_eq!(node.get(PLACEMENT).await, second);

    let mut client = ClusterClient::connect(format!("http://{}", node.0)).await.unwrap();
    let proto::Placement { mut rules, version } =
        client.get_placement(proto::GetPlacementRequest {}).await.unwrap().into_inner();
    assert_eq!(rules[0].partitions, [proto::PartitionShare { partition: 4, weight: Some(1) }]);
    rules[0].partitions[0].partition = 5;
    let request = proto::PutPlacementRequest { rules, version: Some(version) };
    let target = format!("version {}", client.put_placement(request).await.unwrap().into_inner().version);
    let is_noted = |entry: &Value| entry["action"] == "placement.put" && entry["target"] == target.as_str();
    for look in 0.. {
        if node.get("/api/v1/audit").await["entries"].as_array().unwrap().iter().any(is_noted) {
            break;
        }
        assert!(look < 300, "the change is not in the audit log");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }

    let key = ["a", "b", "c"].into_iter().find(|key| homes::key_home("p", key, 8) != 5).unwrap();
    let ids = node.enqueue(key, &[job("p")]).await;
    let (_, _, backup) = bytes_at(node.0, Method::GET, "/api/v1/backup", &[], "").await;
    let other = Node::start().await;
    call_at(other.0, Method::POST, "/api/v1/restore", &[("content-type", "application/octet-stream")], backup)
        .await
        .ok();
    assert_eq!(other.get(PLACEMENT).await, node.get(PLACEMENT).await);
    assert_eq!(partitions(&other.enqueue("", &[job("p")]).await), [5]);
    other.place_all(None).await;
    assert_eq!(other.enqueue(key, &[job("p")]).await, ids);
}
