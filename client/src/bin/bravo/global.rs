//! Options that every command has, and the client they make.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::Duration;

use bravo_client::{Client, ClientBuilder};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, ValueEnum};

use crate::exit::Failure;
use crate::text::read;

/// How long to try while no server can be reached, before giving up with exit code 3.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Options of every command")]
pub(crate) struct Global {
    /// A node's URL; may be repeated, or a comma-separated list
    #[arg(
        long = "server",
        global = true,
        env = "BRAVO_SERVER",
        value_name = "URL",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:7700"
    )]
    pub(crate) servers: Vec<String>,

    /// The API key
    #[arg(long, global = true, env = "BRAVO_API_KEY", hide_env_values = true)]
    pub(crate) key: Option<String>,

    /// A file with the API key, to keep it out of command lines and environments; this option replaces a key that is in the environment
    #[arg(long, global = true, env = "BRAVO_API_KEY_FILE", value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,

    /// How results are shown
    #[arg(long, global = true, value_enum, default_value_t = Format::Table)]
    pub(crate) output: Format,

    /// How long a call may take, with all retries
    #[arg(long, global = true, value_name = "MS", default_value_t = 30_000)]
    pub(crate) timeout_ms: u64,

    /// The CA of https:// servers, as PEM
    #[arg(long, global = true, env = "BRAVO_CA", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,

    /// The client certificate for https:// servers, as PEM
    #[arg(long, global = true, env = "BRAVO_CERT", value_name = "FILE", requires = "cert_key")]
    pub(crate) cert: Option<PathBuf>,

    /// The private key of that certificate, as PEM
    #[arg(long, global = true, env = "BRAVO_CERT_KEY", value_name = "FILE", requires = "cert")]
    pub(crate) cert_key: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people
    Table,
    /// For programs: the bodies of the REST interface
    Json,
}

impl Global {
    /// Lets `--key-file` beat `BRAVO_API_KEY`. Its key takes the variable's place, since children inherit and prefer that.
    pub(crate) fn prefer_key_file_option(&mut self, matches: &ArgMatches) {
        if matches.value_source("key_file") == Some(ValueSource::CommandLine)
            && matches.value_source("key") == Some(ValueSource::EnvVariable)
        {
            self.key = None;
            // An unreadable file is reported later, by the commands that need a key.
            self.key = self.api_key().ok().flatten();
        }
    }

    /// The API key, wherever it stands.
    pub(crate) fn api_key(&self) -> Result<Option<String>, Failure> {
        match (&self.key, &self.key_file) {
            (Some(key), _) => Ok(Some(key.clone())),
            (None, Some(file)) => Ok(Some(read(file)?.trim().to_owned())),
            (None, None) => Ok(None),
        }
    }

    /// Starts a client with these options.
    pub(crate) fn builder(&self) -> Result<ClientBuilder, Failure> {
        let mut builder = Client::builder().deadline(Duration::from_millis(self.timeout_ms)).patience(PATIENCE);
        for url in &self.servers {
            builder = builder.server(url);
        }
        if let Some(key) = self.api_key()? {
            builder = builder.api_key(key);
        }
        if let Some(path) = &self.ca {
            builder = builder.ca_pem(read(path)?);
        }
        if let (Some(cert), Some(key)) = (&self.cert, &self.cert_key) {
            builder = builder.identity_pem(read(cert)?, read(key)?);
        }
        Ok(builder)
    }

    /// The same options for another `bravo`, in its environment.
    pub(crate) fn variables(&self) -> Vec<(&'static str, OsString)> {
        let files = [
            ("BRAVO_CA", &self.ca),
            ("BRAVO_CERT", &self.cert),
            ("BRAVO_CERT_KEY", &self.cert_key),
            ("BRAVO_API_KEY_FILE", &self.key_file),
        ];
        let files = files.into_iter().filter_map(|(name, file)| Some((name, file.as_ref()?.into())));
        let key = self.key.iter().map(|key| ("BRAVO_API_KEY", key.into()));
        [("BRAVO_SERVER", self.servers.join(",").into())].into_iter().chain(key).chain(files).collect()
    }

    /// A client with these options.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        Ok(self.builder()?.build()?)
    }
}

/// Logs to stderr what `RUST_LOG` asks for; unless it is set, warnings, and that a worker found a server at last.
pub(crate) fn log() {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env();
    let filter = filter.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("warn,bravo_client::worker=info"));
    let colours = std::io::stderr().is_terminal();
    // Reporting a line that cannot be written would panic.
    let lines = tracing_subscriber::fmt().log_internal_errors(false);
    lines.with_env_filter(filter).with_writer(std::io::stderr).with_ansi(colours).init();
}
