//! Who is at the other end of a connection, as far as the connection tells.

use std::sync::Arc;

use bravo_model::Name;
use bravo_model::key::Roles;

use super::trust::Shown;

/// Who a client certificate says that it is; in a request's extensions where one was shown that the client CA signed.
#[derive(Clone, Debug)]
pub(crate) struct ClientCertificate {
    /// The project it is for; none: all of them.
    pub(crate) project: Option<Name>,
    /// What it may do.
    pub(crate) roles: Roles,
    /// Its own name.
    pub(crate) name: String,
    /// The certificate, which may cease to count before its connection ends.
    pub(crate) shown: Arc<Shown>,
}
