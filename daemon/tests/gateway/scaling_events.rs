//! Events that are announced to scaling, by REST and gRPC.

use bravo_api::proto::scaling_client::ScalingClient;
use bravo_api::{Timestamp, proto};
use http::Method;
use serde_json::{Value, json};

use crate::harness::{call_at, get, nodes, put};

const HOUR_MS: u64 = 3_600_000;

fn event(from: u64, until: u64, factor: f64) -> String {
    json!({ "from": Timestamp(from), "until": Timestamp(until), "factor": factor }).to_string()
}

fn names(list: &Value) -> Vec<&str> {
    list["events"].as_array().unwrap().iter().map(|event| event["name"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn an_event_is_told_by_every_node_and_with_its_pool_until_it_is_withdrawn() {
    let (pool, now) = ("/api/v1/scaling/announced%2Fcoder", Timestamp::now().0);
    put(pool, "{}").await.ok();
    let sale = put(&format!("{pool}/events/a-sale"), event(now + HOUR_MS, now + 2 * HOUR_MS, 2.5)).await.ok();
    let told = json!({
        "agent_type": "announced/coder", "name": "a-sale", "from": Timestamp(now + HOUR_MS),
        "until": Timestamp(now + 2 * HOUR_MS), "factor": 2.5, "state": "announced", "score": null,
    });
    assert_eq!(sale, told);
    assert_eq!(put(&format!("{pool}/events/a-sale"), told.to_string()).await.ok(), told, "what is told may be put");
    let launch = put(&format!("{pool}/events/launch"), event(now - HOUR_MS, now + HOUR_MS, 3.0)).await.ok();
    assert_eq!(launch["state"], "running");
    for node in nodes() {
        for path in [pool.to_owned(), format!("{pool}/events")] {
            assert_eq!(names(&call_at(*node, Method::GET, &path, &[], "").await.ok()), ["launch", "a-sale"], "{path}");
        }
    }
    put(pool, get(pool).await.ok().to_string()).await.ok();
    let first = get(&format!("{pool}/events?limit=1")).await.ok();
    let cursor = first["next_cursor"].as_str().unwrap();
    let second = get(&format!("{pool}/events?limit=1&cursor={cursor}")).await.ok();
    assert_eq!((names(&first), names(&second)), (vec!["launch"], vec!["a-sale"]));
    assert!(names(&get("/api/v1/scaling-events").await.ok()).contains(&"a-sale"));
    assert!(names(&get("/api/v1/scaling/unannounced/events").await.ok()).is_empty());
    for status in [204, 404] {
        assert_eq!(call_at(nodes()[2], Method::DELETE, &format!("{pool}/events/launch"), &[], "").await.status, status);
    }
    assert_eq!(names(&get(pool).await.ok()), ["a-sale"]);
}

#[tokio::test]
async fn an_event_without_sense_is_refused_and_says_which_field() {
    let now = Timestamp::now().0;
    let (soon, far) = (now + HOUR_MS, now + 9_000 * HOUR_MS);
    for (body, field) in [
        (event(now, soon, 0.5), "factor: 1 to 100"),
        (event(now, soon, -3.0), "factor: 1 to 100"),
        (event(now, soon, 1e300), "factor: 1 to 100"),
        (event(soon, soon, 2.0), "until: must be later"),
        (event(now - 2 * HOUR_MS, now - HOUR_MS, 2.0), "until: this time has passed"),
        (event(now, now + 169 * HOUR_MS, 2.0), "until: at most 7 days"),
        (event(far, far + 1, 2.0), "from: at most 366 days"),
        (r#"{"from":"soon"}"#.to_owned(), "from: not an RFC 3339 time"),
        ("{}".to_owned(), "missing field `from`"),
    ] {
        let answer = put("/api/v1/scaling/refused/events/sale", body.clone()).await;
        assert_eq!((answer.status.as_u16(), answer.code().as_str()), (400, "invalid_argument"), "{body}");
        assert!(answer.json()["detail"].as_str().unwrap().contains(field), "{}", answer.text);
    }
    for path in ["/api/v1/scaling/bravod/events/sale", "/api/v1/scaling/refused/events/a%20b"] {
        assert_eq!(put(path, event(now, soon, 2.0)).await.status, 400, "{path}");
    }
}

#[tokio::test]
async fn grpc_announces_lists_and_withdraws() {
    let mut scaling = ScalingClient::connect(format!("http://{}", nodes()[0])).await.unwrap();
    let (agent_type, name, from_ms) = ("by-grpc".to_owned(), "sale".to_owned(), Timestamp::now().0 + HOUR_MS);
    let sale = proto::PutScalingEventRequest {
        agent_type: agent_type.clone(),
        name: name.clone(),
        from_ms,
        until_ms: from_ms + HOUR_MS,
        factor: 3.0,
    };
    let no_number = proto::PutScalingEventRequest { factor: f64::NAN, ..sale.clone() };
    assert_eq!(scaling.put_event(no_number).await.unwrap_err().code(), tonic::Code::InvalidArgument);
    let kept = scaling.put_event(sale).await.unwrap().into_inner();
    for of in [agent_type.clone(), String::new()] {
        let list = scaling.list_events(proto::ListScalingEventsRequest { agent_type: of }).await.unwrap();
        assert!(list.into_inner().events.contains(&kept));
    }
    let withdraw = proto::DeleteScalingEventRequest { agent_type, name };
    scaling.delete_event(withdraw.clone()).await.unwrap();
    assert_eq!(scaling.delete_event(withdraw).await.unwrap_err().code(), tonic::Code::NotFound);
}
