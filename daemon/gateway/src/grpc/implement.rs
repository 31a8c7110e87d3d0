//! Implements tonic's traits in a way that compiles quickly.

use bravo_api::problem::status_of;
use tonic::{Extensions, Status};

use super::Api;
use crate::auth::recheck;

/// Does what `#[tonic::async_trait]` does, with each body in a function of its own that has no bounds on lifetimes. Under such
/// bounds rustc does not cache that the node's types are `Send`, and proving it again takes as long as checking all the rest
/// of this crate. No body runs for a call that has a [`refusal`].
///
/// The `impl` must have a line of documentation, or rustfmt would take it for a type and leave it alone.
macro_rules! implement {
    (#[$what:meta] impl $service:ident for Api {
        $(type $stream:ident = $kind:ty;)*
        $($(#[$about:meta])* async fn $name:ident(&$api:ident, $request:tt: $asked:ty $(,)?) -> $answer:ty $body:block)*
    }) => {
        #[$what]
        impl $service for Api {
            $(type $stream = $kind;)*

            $($(#[$about])*
            fn $name<'api: 'call, 'call>(&'api self, request: $asked) -> futures_util::future::BoxFuture<'call, $answer> {
                trait Body: $service {
                    fn body(&self, request: $asked) -> futures_util::future::BoxFuture<'_, $answer>;
                }
                impl Body for Api {
                    fn body(&$api, $request: $asked) -> futures_util::future::BoxFuture<'_, $answer> {
                        Box::pin(async move $body)
                    }
                }
                match $crate::grpc::implement::refusal(self, request.extensions()) {
                    None => self.body(request),
                    Some(status) => Box::pin(std::future::ready(Err(status))),
                }
            })*
        }
    };
}

pub(super) use implement;

/// Refuses a call whose key or certificate ended while its message was arriving.
pub(super) fn refusal(api: &Api, extensions: &Extensions) -> Option<Status> {
    recheck::after_body(&api.app, extensions.get()?).err().map(status_of)
}
