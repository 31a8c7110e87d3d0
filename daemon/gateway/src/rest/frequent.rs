//! The calls that come with every job find their handlers here, which spares them the router's allocations. Whatever is
//! unusual about method or path is left to the router, which has the same handlers behind the same guard.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use bravo_model::Name;
use futures_util::FutureExt;
use http::Method;
use http::request::Parts;

use super::extract::Queue;
use super::guard::guarded;
use super::{jobs, leases, runs};
use crate::app::App;
use crate::body::Taken;
use crate::call::Call;
use crate::front::InFlight;
use crate::paths;
use crate::problem::Answered;

/// One of these calls.
#[derive(Debug, PartialEq)]
pub(crate) enum Frequent {
    Enqueue,
    Lease(Name),
    Ack,
    Journal,
}

impl Frequent {
    /// None for all others.
    pub(crate) fn of(method: &Method, path: &str) -> Option<Self> {
        match path {
            _ if method != Method::POST => None,
            paths::JOBS => Some(Self::Enqueue),
            paths::ACK => Some(Self::Ack),
            paths::JOURNALS => Some(Self::Journal),
            _ => {
                let queue = path.strip_prefix(paths::QUEUES)?.strip_prefix('/')?.strip_suffix("/lease")?;
                Name::parse("queue", queue).ok().filter(|_| !queue.contains(['/', '%'])).map(Self::Lease)
            }
        }
    }

    /// The pattern of its route.
    pub(crate) fn route(&self) -> &'static str {
        match self {
            Self::Enqueue => paths::JOBS,
            Self::Lease(_) => paths::QUEUE_LEASE,
            Self::Ack => paths::ACK,
            Self::Journal => paths::JOURNALS,
        }
    }

    /// Has it done, if its caller may make it.
    pub(crate) fn answer(
        self,
        app: &Arc<App>,
        call: &Call,
        in_flight: InFlight,
        request: Request,
    ) -> impl Future<Output = Response> {
        guarded(app, self.route(), call, request, move |request| {
            Box::pin(self.handle(app.clone(), call.clone(), in_flight, request)).map(Answered::into_response)
        })
    }

    async fn handle(self, app: Arc<App>, call: Call, in_flight: InFlight, request: Request) -> Answered {
        let (Parts { headers, .. }, body) = request.into_parts();
        let body = Taken::json(&app, &call, &headers, body).await?;
        drop(headers);
        // Boxed, so that each has a future of its own size.
        match self {
            Self::Enqueue => Box::pin(jobs::enqueue(State(app), call, body)).await,
            Self::Lease(queue) => Box::pin(leases::lease(State(app), call, in_flight, Queue(queue), body)).await,
            Self::Ack => Box::pin(leases::ack(State(app), call, body)).await,
            Self::Journal => Box::pin(runs::journal(State(app), call, body)).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_is_found_at_its_route_and_by_post_alone() {
        let mail = Name::parse("queue", "mail").unwrap();
        for call in [Frequent::Enqueue, Frequent::Lease(mail), Frequent::Ack, Frequent::Journal] {
            let path = call.route().replace("{queue}", "mail");
            assert_eq!(Frequent::of(&Method::GET, &path), None);
            assert_eq!(Frequent::of(&Method::POST, &format!("{path}/")), None);
            assert_eq!(Frequent::of(&Method::POST, &path), Some(call));
        }
    }

    #[test]
    fn names_that_need_decoding_or_are_wrong_are_left_to_the_router() {
        for queue in ["a%2Fb", "a/b", "", &"q".repeat(2_000)] {
            assert_eq!(Frequent::of(&Method::POST, &paths::QUEUE_LEASE.replace("{queue}", queue)), None, "{queue}");
        }
    }
}
