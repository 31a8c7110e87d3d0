//! `bravod check`: says whether a node would start with a configuration, and if not, all the reasons.
//!
//! What the start makes of certificates and keys is made here too, by the same code.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use bravo_cluster::start;
use bravo_cluster::transport::tls::{
    must_be_believed, must_be_lists_of, must_be_of_a_server, must_name, read_certs, read_key,
};
use bravo_common::config::{Config, ConfigError, environment};
use bravo_services::artifacts::cold::Tier;
use bravo_services::backup::archive::Target;
use bravo_services::scaling;
use bravo_services::schedules::calendar::Calendar;

/// Loads the file with the process's environment, and the files that it names, and reports to standard output and
/// error: exit code 0 and one line when all is good, 1 and one line per error otherwise.
pub fn check(path: &Path) -> ExitCode {
    let mut reading = Config::read(path, environment());
    let mut warnings = Vec::new();
    if let Some(config) = reading.config.clone() {
        refused_files(&config).into_iter().for_each(|error| reading.add(error));
        warnings = config.warnings(environment());
        warnings.extend(misnamed_public_cert(&config));
    }
    report(reading.finish(), &warnings, path, &mut std::io::stdout(), &mut std::io::stderr())
}

fn report(
    outcome: Result<Config, Vec<ConfigError>>,
    warnings: &[ConfigError],
    path: &Path,
    good: &mut impl Write,
    bad: &mut impl Write,
) -> ExitCode {
    // Nobody is left to tell when the output is closed: the exit code still says it.
    for warning in warnings {
        let _ = writeln!(bad, "warning: {warning}");
    }
    match outcome {
        Ok(config) => {
            let node = config.node.id;
            let _ = writeln!(good, "{}: good, node {node} of cluster {:?}", path.display(), config.cluster.name);
            ExitCode::SUCCESS
        }
        Err(errors) => {
            for error in &errors {
                let _ = writeln!(bad, "{error}");
            }
            ExitCode::FAILURE
        }
    }
}

/// Clients that are told the advertised address do not believe such a certificate. They may all come through a balancer whose
/// name it has, so that this is no error.
fn misnamed_public_cert(config: &Config) -> Option<ConfigError> {
    let cert = config.tls.as_ref()?.public_cert.as_ref()?;
    let unnamed = must_name(cert, &config.advertised_public()).err()?;
    Some(ConfigError { key: "tls.public_cert".into(), detail: format!("{unnamed:#} (advertise.public)") })
}

/// What the start would refuse of the files that the configuration names, one error a key: first each file by itself,
/// so that all are told, and then those that go together.
fn refused_files(config: &Config) -> Vec<ConfigError> {
    let tls = config.tls.clone().unwrap_or_default();
    // A node alone may have no files for its peers: it makes its own.
    let peers = Some(&tls).filter(|tls| !tls.cert.as_os_str().is_empty());
    let certs = [
        ("tls.ca", peers.map(|tls| &tls.ca)),
        ("tls.cert", peers.map(|tls| &tls.cert)),
        ("tls.public_cert", tls.public_cert.as_ref()),
        ("tls.client_ca", tls.client_ca.as_ref()),
    ];
    let keys = [("tls.key", peers.map(|tls| &tls.key)), ("tls.public_key", tls.public_key.as_ref())];
    let lists = [
        ("tls.crl", tls.crl.as_ref().zip(peers.map(|tls| &tls.ca))),
        ("tls.client_crl", tls.client_crl.as_ref().zip(tls.client_ca.as_ref())),
    ];
    let each = certs
        .map(|(key, path)| path.map(|path| read_certs(path).map(drop).context(key)))
        .into_iter()
        .chain(keys.map(|(key, path)| path.map(|path| read_key(path).map(drop).context(key))))
        .chain(lists.map(|(key, files)| files.map(|(list, ca)| must_be_lists_of(list, ca).context(key))));
    let together = [
        peers.filter(|_| config.node.id != 0).map(|tls| {
            start::peer_tls(config.node.id, tls)?;
            must_be_believed(tls)?;
            let address = config.advertised_peer();
            // Of a node alone nobody asks for it.
            let named = if config.clustered() { must_name(&tls.cert, &address) } else { Ok(()) };
            named.context("tls.cert").map_err(|error| anyhow::anyhow!("{error:#} (advertise.peer)"))
        }),
        tls.public_cert.as_ref().map(|cert| must_be_of_a_server(cert).context("tls.public_cert")),
        // A folder is made at the start; whether it can be was looked at.
        config.cold.bucket.as_ref().map(|_| Tier::open(&config.cold, &config.node.data_dir).map(drop)),
        Some(Target::of(&config.backup).map(drop)),
        Some(Calendar::open(&config.schedules).map(drop)),
        Some(scaling::must_be_built_in(config)),
    ];
    let mut errors: Vec<ConfigError> = Vec::new();
    for loaded in each.chain(together).flatten().chain(bravo_gateway::load_files(config)) {
        let Err(error) = loaded else { continue };
        let error = by_key(&format!("{error:#}"));
        if !errors.iter().any(|known| known.key == error.key) {
            errors.push(error);
        }
    }
    errors
}

/// What is loaded at the start says first which key it is about.
fn by_key(text: &str) -> ConfigError {
    let (key, detail) = text.split_once(": ").unwrap_or(("config", text));
    ConfigError { key: key.into(), detail: detail.into() }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bravo_api::certs;
    use bravo_common::config::Member;

    use super::*;

    #[test]
    fn every_error_gets_a_line_with_its_key() {
        let (mut good, mut bad) = (Vec::new(), Vec::new());
        let text = "[node]\nidd = 1\n";
        let outcome = Config::parse(text, std::iter::empty(), Path::new("/"));
        assert_eq!(report(outcome, &[], Path::new("f.toml"), &mut good, &mut bad), ExitCode::FAILURE);
        let bad = String::from_utf8(bad).unwrap();
        assert!(good.is_empty() && bad.lines().count() == 4, "{bad}");
        assert!(bad.lines().any(|line| line == "node.idd: unknown key; did you mean node.id?"), "{bad}");
    }

    const ALL: &str = r#"
[node]
id = 1
data_dir = "data"
[cluster]
initial = [{ id = 1, peer = "127.0.0.1:7701", public = "127.0.0.1:7700" }]
[tls]
ca = "ca.pem"
cert = "node-1.pem"
key = "node-1.key"
crl = "ca-crl.pem"
public_cert = "server-localhost.pem"
public_key = "server-localhost.key"
client_ca = "client-ca.pem"
client_crl = "client-ca-crl.pem"
[auth]
admin_key_file = "admin.key"
"#;

    /// A folder with all that the configuration names, as `bravo certs` and `bravo key generate` make it.
    fn folder() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        certs::init_ca(dir.path()).unwrap();
        certs::init_client_ca(dir.path()).unwrap();
        certs::server_cert(dir.path(), &["localhost".into()]).unwrap();
        let other = certs::node_cert(dir.path(), 2, &["localhost".into()]).unwrap();
        certs::node_cert(dir.path(), 1, &["localhost".into()]).unwrap();
        certs::revoke(dir.path(), &[other.cert]).unwrap();
        fs::write(dir.path().join("admin.key"), format!("bravo_0123456789ab_{}\n", "5e".repeat(32))).unwrap();
        dir
    }

    fn written(dir: &Path) -> std::path::PathBuf {
        let path = dir.join("bravod.toml");
        fs::write(&path, ALL).unwrap();
        path
    }

    fn refused(dir: &Path) -> Vec<String> {
        let config = Config::load(&written(dir), std::iter::empty()).unwrap();
        refused_files(&config).into_iter().map(|error| error.to_string()).collect()
    }

    #[test]
    fn files_that_the_start_would_refuse_are_told_each_with_its_key() {
        let dir = folder();
        assert_eq!(refused(dir.path()), [""; 0]);
        let named = ["ca.pem", "node-1.pem", "node-1.key", "ca-crl.pem", "server-localhost.pem"];
        let more = ["server-localhost.key", "client-ca.pem", "client-ca-crl.pem", "admin.key"];
        for file in named.into_iter().chain(more) {
            fs::write(dir.path().join(file), "nonsense").unwrap();
        }
        let mut keys: Vec<String> =
            refused(dir.path()).iter().map(|error| error.split_once(": ").unwrap().0.to_owned()).collect();
        keys.sort();
        let tls = ["ca", "cert", "client_ca", "client_crl", "crl", "key", "public_cert", "public_key"]
            .map(|key| format!("tls.{key}"));
        assert_eq!(keys[0], "auth.admin_key_file");
        assert_eq!(keys[1..], tls);
    }

    #[test]
    fn a_certificate_without_the_address_that_others_connect_to_is_told() {
        let dir = folder();
        let mut config = Config::load(&written(dir.path()), std::iter::empty()).unwrap();
        let public = misnamed_public_cert(&config).unwrap().to_string();
        assert!(public.starts_with("tls.public_cert: ") && public.contains("names no 127.0.0.1"), "{public}");
        config.advertise.public = Some("localhost:7700".into());
        assert_eq!(misnamed_public_cert(&config), None);
        assert_eq!(refused_files(&config), []);
        let other = Member { id: 2, peer: "other:7701".into(), public: "other:7700".into() };
        config.cluster.initial.push(other);
        let found = refused_files(&config);
        assert!(found.len() == 1 && found[0].to_string().contains("names no 127.0.0.1"), "{found:?}");
        config.cluster.initial[0].peer = "localhost:7701".into();
        assert_eq!(refused_files(&config), []);
    }

    #[test]
    fn files_that_do_not_go_together_are_told() {
        let dir = folder();
        for list in ["ca-crl.pem", "client-ca-crl.pem"] {
            fs::write(dir.path().join(list), "nonsense").unwrap();
        }
        let found = refused(dir.path());
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("tls.crl: ") && found[1].starts_with("tls.client_crl: "), "{found:?}");
        let dir = folder();
        let copy = |from: &str, to: &str| fs::copy(dir.path().join(from), dir.path().join(to)).unwrap();
        copy("node-2.pem", "node-1.pem");
        copy("node-2.key", "server-localhost.key");
        let found = refused(dir.path());
        assert_eq!(found[0], "tls.cert: this is the certificate of node 2, and the configuration is node 1's");
        assert!(found[1].starts_with("tls.public_key: does not belong to tls.public_cert"), "{found:?}");
    }

    #[test]
    fn files_of_another_authority_are_told() {
        let dir = folder();
        let other = dir.path().join("other");
        certs::init_ca(&other).unwrap();
        for file in ["ca.pem", "ca-crl.pem"] {
            fs::copy(other.join(file), dir.path().join(file)).unwrap();
        }
        fs::copy(other.join("ca-crl.pem"), dir.path().join("client-ca-crl.pem")).unwrap();
        let client = certs::ClientName::new("one", None, ["read"]).unwrap();
        let client = certs::client_cert(dir.path(), &client).unwrap();
        fs::copy(client.cert, dir.path().join("server-localhost.pem")).unwrap();
        fs::copy(client.key, dir.path().join("server-localhost.key")).unwrap();
        let found = refused(dir.path());
        assert!(found.iter().any(|one| one.ends_with("server-localhost.pem is no server's certificate")), "{found:?}");
        assert!(found[0].contains("client-ca-crl.pem is of none of the authorities in "), "{found:?}");
        assert!(found[1].starts_with("tls.cert: no node that believes tls.ca takes it: "), "{found:?}");
    }
}
