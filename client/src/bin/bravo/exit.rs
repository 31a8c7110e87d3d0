//! How a command ends.

use std::process::ExitCode;

use bravo_client::{Code, Error};

use crate::output::{printable, remark};

/// Why a command failed; decides the exit code.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The server said no: 1.
    No(String),
    /// What was asked cannot be: 2.
    Usage(String),
    /// No server, or no answer: 3.
    Unreachable(String),
    /// It is done but for what is named: 4.
    Incomplete(String),
    /// It is done, and was worse than it may be: 5.
    Exceeded(String),
}

impl Failure {
    /// Says why on stderr.
    pub(crate) fn report(self) -> ExitCode {
        let (code, text) = match self {
            Self::No(text) => (1, text),
            Self::Usage(text) => (2, text),
            Self::Unreachable(text) => (3, text),
            Self::Incomplete(text) => (4, text),
            Self::Exceeded(text) => (5, text),
        };
        remark(&format!("bravo: {}", printable(&text)));
        ExitCode::from(code)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let text = error.to_string();
        match error {
            // Somebody answered, and reached nobody who could say yes or no.
            Error::Refused(refusal) if matches!(refusal.code, Code::NoLeader | Code::DeadlineExceeded) => {
                Self::Unreachable(text)
            }
            Error::Refused(_) => Self::No(text),
            Error::Invalid(_) => Self::Usage(text),
            Error::Unreachable(_) | Error::Broken(_) | Error::TimedOut(_) | Error::Stopped => Self::Unreachable(text),
        }
    }
}
