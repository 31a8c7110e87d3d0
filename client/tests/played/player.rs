//! Plays the scripts of `tests/runs` by gRPC. `tests/tests/conformance.rs` has this file too, for a real cluster.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::time::Duration;

use bravo_api::json::{EntryAnswer, JobAnswer, JournalAnswer, QuestionListAnswer, RunsAnswer};
use bravo_api::proto::journal_entry::What;
use bravo_api::proto::wait::{End, On};
use bravo_client::testing::TestCluster;
use bravo_client::{Client, Emitted, Error, NewJob, NewWorkflow, Refusal, proto};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

const TRIES: u32 = 5;
/// How long a job may take to become ready: longer than any machine needs.
const READY: Duration = Duration::from_secs(20);

type Scripts = BTreeMap<String, Vec<Value>>;

fn scripts() -> Scripts {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/runs");
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let files = files.filter(|file| file.extension().is_some_and(|extension| extension == "json"));
    files.flat_map(|file| serde_json::from_slice::<Scripts>(&std::fs::read(file).unwrap()).unwrap()).collect()
}

/// One script's jobs and leases, by their names.
struct Player<'a> {
    client: &'a Client,
    memory: Option<&'a TestCluster>,
    /// Queue and id.
    jobs: HashMap<String, (String, String)>,
    leases: HashMap<String, (String, u64)>,
}

fn text(call: &Value, field: &str) -> String {
    call[field].as_str().unwrap_or_default().to_owned()
}

fn bytes(value: &Value) -> Bytes {
    serde_json::to_vec(value).unwrap().into()
}

fn payload(value: &Value) -> proto::Payload {
    proto::Payload { data: bytes(value), json: true }
}

fn new_queue() -> String {
    format!("runs-{:x}", rand::random::<u128>())
}

fn new_job(queue: &str, fields: &Value) -> NewJob {
    let job = NewJob::new(queue).json(&fields["payload"]).unwrap();
    let job = match fields["unique_key"].as_str() {
        Some(key) if fields["unique_while_kept"] == true => job.run_key(key),
        Some(key) => job.unique_key(key),
        None => job,
    };
    match fields["max_attempts"].as_u64() {
        Some(attempts) => job.max_attempts(attempts.try_into().unwrap()),
        None => job,
    }
}

fn entry(entry: &Value) -> proto::JournalEntry {
    let what = if entry["began"] == true {
        What::Began(true)
    } else if let Some(error) = entry.get("error") {
        What::Error(bytes(error))
    } else if let Some(kept) = entry.get("artifact") {
        let version = kept["version"].as_u64().unwrap().try_into().unwrap();
        What::Artifact(proto::KeptValue { path: text(kept, "path"), version })
    } else {
        What::Value(payload(&entry["value"]))
    };
    let took_ms = entry["took_ms"].as_u64().map(|ms| ms.try_into().unwrap());
    proto::JournalEntry { key: text(entry, "key"), took_ms, what: Some(what), ..Default::default() }
}

fn wait(wait: &Value) -> proto::Wait {
    let on = match (wait.get("signal"), wait.get("child")) {
        (Some(name), _) => Some(On::Signal(name.as_str().unwrap().into())),
        (None, Some(_)) => Some(On::Child(true)),
        (None, None) => None,
    };
    let json = |value: Option<&Value>| value.map(bytes).unwrap_or_default();
    let question = wait.get("question").map(|asked| proto::Question {
        title: text(asked, "title"),
        data: json(asked.get("data")),
        schema: json(asked.get("schema")),
    });
    proto::Wait { key: text(wait, "key"), on, end: wait["delay_ms"].as_u64().map(End::DelayMs), question }
}

fn emitted(event: &Value) -> proto::Emitted {
    use proto::emitted::What;
    let what = if event["reset"] == true { What::Reset(true) } else { What::Data(bytes(&event["data"])) };
    proto::Emitted { step: text(event, "step"), what: Some(what) }
}

fn list<T>(call: &Value, field: &str, of: fn(&Value) -> T) -> Vec<T> {
    call[field].as_array().into_iter().flatten().map(of).collect()
}

/// An item that was refused is an error.
fn accepted(code: &str) -> Result<(), Error> {
    match bravo_client::Code::parse(code) {
        Some(code) => Err(Error::Refused(Refusal::new(code, ""))),
        None => Ok(()),
    }
}

impl Player<'_> {
    async fn play(&mut self, script: &[Value]) -> Result<(), String> {
        for (place, call) in script.iter().enumerate() {
            let wrong = |what: String| format!("call {}, {call}: {what}", place + 1);
            match self.make(call).await {
                Ok(answer) if call.get("refused").is_some() => return Err(wrong(format!("it is answered: {answer}"))),
                Ok(answer) => compare(&call["answer"], &answer).map_err(wrong)?,
                Err(error) => {
                    let code = error.code().map(|code| code.as_str());
                    if code.is_none() || code != call["refused"].as_str() {
                        return Err(wrong(error.to_string()));
                    }
                }
            }
        }
        Ok(())
    }

    fn lease(&self, name: &Value) -> (String, u64) {
        self.leases[name.as_str().unwrap()].clone()
    }

    fn id(&self, name: &Value) -> &str {
        &self.jobs[name.as_str().unwrap()].1
    }

    /// Gives a job its name; says whether it has had one.
    fn name(&mut self, name: &Value, queue: String, id: String) -> Value {
        let duplicate = self.jobs.values().any(|(_, known)| *known == id);
        self.jobs.insert(name.as_str().unwrap().into(), (queue, id));
        json!({ "duplicate": duplicate })
    }

    async fn leased(&self, job: &Value, lease_ms: u64, wait: Duration) -> Result<Vec<proto::LeasedJob>, Error> {
        let queue = &self.jobs[job.as_str().unwrap()].0;
        self.client.lease(queue, "player", 1, wait, Some(Duration::from_millis(lease_ms))).await
    }

    async fn make(&mut self, call: &Value) -> Result<Value, Error> {
        let has = |name: &str| call.get(name);
        if let Some(job) = has("enqueue") {
            let queue = call["beside"].as_str().map_or_else(new_queue, |other| self.jobs[other].0.clone());
            let jobs = self.client.enqueue(vec![new_job(&queue, &call["fields"])], None).await?;
            return Ok(self.name(job, queue, jobs[0].id.to_string()));
        }
        if let Some(job) = has("lease") {
            let lease_ms = call["lease_ms"].as_u64().unwrap_or(30_000);
            let leased = self.leased(job, lease_ms, READY).await?.pop();
            let leased = leased.ok_or_else(|| Error::Invalid("nothing can be leased".into()))?;
            self.leases.insert(text(call, "as"), (leased.id, leased.lease_token));
            let journal = JournalAnswer::from(leased.journal.unwrap_or_default());
            let journal = serde_json::to_value(journal.entries).unwrap();
            compare(&call["journal"], &journal).map_err(Error::Invalid)?;
            return Ok(Value::Null);
        }
        if let Some(job) = has("unready") {
            let leased = self.leased(job, 30_000, Duration::ZERO).await?;
            return if leased.is_empty() { Ok(Value::Null) } else { Err(Error::Invalid("it can be leased".into())) };
        }
        if let Some(ms) = has("pass_ms") {
            let time = Duration::from_millis(ms.as_u64().unwrap());
            match self.memory {
                Some(cluster) => cluster.pass(time).await,
                None => tokio::time::sleep(time).await,
            }
            return Ok(Value::Null);
        }
        self.work(call).await
    }

    /// What workers do with a lease.
    async fn work(&mut self, call: &Value) -> Result<Value, Error> {
        let has = |name: &str| call.get(name);
        let runs = |id: String, results: Vec<proto::RunResult>| {
            accepted(&results[0].code)?;
            Ok(serde_json::to_value(&RunsAnswer::new(vec![id], results).results[0]).unwrap())
        };
        if let Some(lease) = has("write") {
            let ((id, lease_token), lease_ms) = (self.lease(lease), call["lease_ms"].as_u64());
            let journal =
                proto::Journal { id: id.clone(), lease_token, lease_ms, entries: list(call, "entries", entry) };
            return runs(id, self.client.write_journals(vec![journal]).await?);
        }
        if let Some(lease) = has("park") {
            let (id, lease_token) = self.lease(lease);
            let (cleans_up, cancel_known) = (call["cleans_up"] == true, call["cancel_known"] == true);
            let waits = list(call, "waits", wait);
            let park = proto::Park { id: id.clone(), lease_token, waits, cleans_up, cancel_known };
            return runs(id, self.client.park(vec![park]).await?);
        }
        if let Some(lease) = has("emit") {
            let (id, lease_token) = self.lease(lease);
            return self.client.emit(&id, lease_token, list(call, "events", emitted)).await.map(|()| Value::Null);
        }
        let results = if let Some(lease) = has("extend") {
            let (id, lease_token) = self.lease(lease);
            self.client.extend(vec![proto::Extend { id, lease_token, ..Default::default() }]).await?
        } else if let Some(lease) = has("ack") {
            let (id, lease_token) = self.lease(lease);
            self.client.ack(vec![proto::Ack { id, lease_token, result: has("result").map(payload) }]).await?
        } else if let Some(lease) = has("nack") {
            let (id, lease_token) = self.lease(lease);
            let error = call["error"].as_str().map(str::to_owned);
            let (dead, release) = (call["dead"] == true, call["release"] == true);
            let retry_in_ms = call["retry_in_ms"].as_u64();
            self.client.nack(vec![proto::Nack { id, lease_token, error, retry_in_ms, dead, release }]).await?
        } else if let Some(lease) = has("children") {
            return self.spawn(self.lease(lease), call).await;
        } else if let Some(lease) = has("workflow") {
            let ((id, lease_token), queue) = (self.lease(lease), new_queue());
            let workflow = Some(NewWorkflow::tasks("script", &json!([{ "id": "task", "queue": queue }]))?.into());
            let child =
                proto::SpawnWorkflowRequest { id, lease_token, key: text(call, "key"), detached: false, workflow };
            let id = self.client.spawn_workflow(child).await?.id;
            return Ok(self.name(&call["as"], queue, id));
        } else {
            return self.call(call).await;
        };
        accepted(&results[0].code).map(|()| Value::Null)
    }

    async fn spawn(&mut self, (id, lease_token): (String, u64), call: &Value) -> Result<Value, Error> {
        let children = call["jobs"].as_array().unwrap();
        let new = |child: &Value| {
            let queue = new_queue();
            let job = Some(new_job(&queue, &child["job"]).into());
            proto::NewChild { key: text(child, "key"), detached: child["detached"] == true, job }
        };
        let jobs = children.iter().map(new).collect();
        let made = self.client.spawn(proto::SpawnRequest { id, lease_token, jobs }).await?;
        let mut answers = Vec::new();
        for (child, job) in children.iter().zip(made) {
            let queue = self.client.job(&job.id).await?.queue;
            answers.push(json!({ "key": child["key"], "duplicate": job.duplicate }));
            self.jobs.insert(text(child, "as"), (queue, job.id));
        }
        Ok(json!({ "jobs": answers }))
    }

    /// What others do with a run.
    async fn call(&self, call: &Value) -> Result<Value, Error> {
        let has = |name: &str| call.get(name);
        if let Some(job) = has("signal") {
            self.client.signal_run(self.id(job), &text(call, "name"), bytes(&call["value"])).await?;
        } else if let Some(job) = has("cancel") {
            self.client.cancel_job(self.id(job)).await?;
        } else if let Some(job) = has("retry") {
            match has("from") {
                Some(key) => self.client.retry_run_from(self.id(job), key.as_str().unwrap()).await?,
                None => self.client.retry_job(self.id(job)).await?,
            };
        } else if let Some(job) = has("read") {
            return Ok(serde_json::to_value(JobAnswer::from(self.client.wait_job(self.id(job)).await?)).unwrap());
        } else if let Some(job) = has("link") {
            let (run, ttl) = (self.client.run(self.id(job)), call["ttl_ms"].as_u64().map(Duration::from_millis));
            let link = match call["name"].as_str() {
                Some(name) => run.answer_link(name, ttl).await?,
                None => run.stream_link(ttl).await?,
            };
            return Ok(json!({ "expires": link.expires_at.is_some() }));
        } else if let Some(job) = has("stream") {
            return self.watched(self.id(job)).await;
        } else if let Some(job) = has("questions") {
            let asked = QuestionListAnswer::from(self.client.questions(Default::default()).await?).questions;
            let asked: Vec<_> = asked.into_iter().filter(|question| question.job_id == self.id(job)).collect();
            return Ok(serde_json::to_value(asked).unwrap());
        } else if let Some(job) = has("entries") {
            let after = call["after"].as_u64().unwrap_or(0).try_into().unwrap();
            let part = self.client.journal(self.id(job), after).await?;
            let entries: Vec<EntryAnswer> = part.entries.into_iter().map(EntryAnswer::from).collect();
            // Pages of this interface have as many bytes as fit: nobody asks for a number of entries.
            let limit = call["limit"].as_u64().map_or(entries.len(), |limit| limit as usize).min(entries.len());
            let next = (limit < entries.len()).then(|| entries[limit - 1].number);
            return Ok(json!({ "entries": &entries[..limit], "next": next }));
        } else {
            return Err(Error::Invalid("no such call".into()));
        }
        Ok(Value::Null)
    }

    /// All that watchers of a run get, as server-sent events have it.
    async fn watched(&self, id: &str) -> Result<Value, Error> {
        let (mut stream, mut events) = (self.client.run(id).stream(), Vec::new());
        while let Some(event) = stream.next().await? {
            events.push(match event {
                Emitted::Data { step, data } => json!(["data", { "step": step, "data": data }]),
                Emitted::Reset { step } => json!(["reset", { "step": step }]),
                Emitted::Missed => json!(["missed", {}]),
            });
        }
        Ok(events.into())
    }
}

/// Whether all is there that is expected. What is null may be absent.
fn compare(expected: &Value, found: &Value) -> Result<(), String> {
    match (expected, found) {
        (Value::Null, _) => Ok(()),
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().try_for_each(|(name, value)| match (value, &found[name]) {
                (Value::Null, Value::Null) => Ok(()),
                (Value::Null, other) => Err(format!("{name} is {other}")),
                (value, other) => compare(value, other),
            })
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            items.iter().zip(others).try_for_each(|(item, other)| compare(item, other))
        }
        _ if expected == found => Ok(()),
        _ => Err(format!("{found} is not {expected}")),
    }
}

/// Why a script is not answered as it says, if it is not.
async fn wrong(client: &Client, memory: Option<&TestCluster>, name: &str, script: &[Value]) -> Option<String> {
    // A script with times expects calls to come before they are over. On a busy machine they may not, so it has more tries.
    let is_timed = script.iter().any(|call| call.get("pass_ms").is_some());
    let mut errors = Vec::new();
    for _ in 0..TRIES {
        let mut player = Player { client, memory, jobs: HashMap::new(), leases: HashMap::new() };
        let error = player.play(script).await.err()?;
        // A new cluster spreads its leaders, and watchers are told so. The scripts say what they get under one leader.
        let has_new_leader = memory.is_none() && error.contains(r#"["missed",{}]"#);
        errors.push(error);
        if !is_timed && !has_new_leader {
            break;
        }
    }
    Some(format!("{name}: {}", errors.join("; ")))
}

/// Panics unless a cluster answers as all scripts say. `memory` is that cluster, if its time can be skipped.
pub(crate) async fn play_all(client: &Client, memory: Option<&TestCluster>) {
    let scripts = scripts();
    assert!(!scripts.is_empty());
    // Time that one script skips would pass for all others.
    let at_once = if memory.is_some() { 1 } else { scripts.len() };
    let played = stream::iter(&scripts).map(|(name, script)| wrong(client, memory, name, script)).buffered(at_once);
    let wrong: Vec<String> = played.filter_map(std::future::ready).collect().await;
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
