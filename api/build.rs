//! Compiles the .proto files, without protoc.

use std::error::Error;
use std::path::PathBuf;

use prost::Message;
use prost_build::{Service, ServiceGenerator};

const FILES: [&str; 16] = [
    "bravo/v1/common.proto",
    "bravo/v1/jobs.proto",
    "bravo/v1/work.proto",
    "bravo/v1/journal.proto",
    "bravo/v1/runs.proto",
    "bravo/v1/streams.proto",
    "bravo/v1/queues.proto",
    "bravo/v1/cluster.proto",
    "bravo/v1/templates.proto",
    "bravo/v1/workflows.proto",
    "bravo/v1/search.proto",
    "bravo/v1/schedules.proto",
    "bravo/v1/webhooks.proto",
    "bravo/v1/events.proto",
    "bravo/v1/scaling.proto",
    "externalscaler/externalscaler.proto",
];

/// Services that got calls after programs could implement their traits. Their methods have default bodies, so that these
/// programs still compile. That is no way for a service that streams answers: it would change its signatures.
const GROWN: [&str; 2] = ["Cluster", "Runs"];

/// Makes clients and servers with tonic.
struct Services;

impl ServiceGenerator for Services {
    fn generate(&mut self, service: Service, code: &mut String) {
        let tonic = tonic_prost_build::configure().codec_path("crate::codec::Bounded");
        let mut generator = tonic.generate_default_stubs(GROWN.contains(&service.name.as_str())).service_generator();
        generator.generate(service, code);
        generator.finalize(code);
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let set = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("bravo.v1.bin"), set.encode_to_vec())?;
    prost_build::Config::new().bytes(["."]).btree_map(["."]).service_generator(Box::new(Services)).compile_fds(set)?;
    Ok(())
}
