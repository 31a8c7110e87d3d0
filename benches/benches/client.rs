//! The Rust library at a node in another process, so that sockets and wake-ups cost what they do in use.
//!
//! The node is the `bravod` of the folder `BRAVO_BIN`, or of `target/release`.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use bravo_client::{Client, NewJob, Output, Producer, Worker};
use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Below the ephemeral ones.
const PORT: u16 = 19_700;
const CALLERS: usize = 32;
/// Of each caller, one after the other.
const JOBS_EACH: usize = 16;
const JOBS: usize = CALLERS * JOBS_EACH;

/// Ends when it is dropped.
struct Node(Child);

impl Node {
    fn start(data: &tempfile::TempDir) -> Self {
        let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/release");
        let folder = PathBuf::from(std::env::var_os("BRAVO_BIN").unwrap_or_else(|| release.into()));
        let mut bravod = Command::new(folder.join("bravod"));
        bravod.args(["dev", "--port", &PORT.to_string(), "--data-dir"]).arg(data.path());
        Self(bravod.env("RUST_LOG", "error").stdout(Stdio::null()).spawn().expect("a bravod in BRAVO_BIN"))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

async fn enqueue(producer: &Producer, queue: &str) {
    let caller = |_| {
        let (producer, job) = (producer.clone(), NewJob::new(queue).bytes(vec![b'p'; 256]));
        async move {
            for _ in 0..JOBS_EACH {
                producer.enqueue(job.clone()).await.expect("a job");
            }
        }
    };
    (0..CALLERS).map(caller).collect::<JoinSet<()>>().join_all().await;
}

/// Starts so many workers, and tells of each job that one of them gets.
fn work(client: &Client, queue: &str, workers: usize) -> mpsc::UnboundedReceiver<()> {
    let (sender, came) = mpsc::unbounded_channel();
    for _ in 0..workers {
        let sender = sender.clone();
        let handler = move |_| std::future::ready(sender.send(()).map(|()| Output::none()).map_err(Into::into));
        tokio::spawn(Worker::builder(client, [queue]).concurrency(16).run(handler, std::future::pending()));
    }
    came
}

fn benches(c: &mut Criterion) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (_entered, data) = (runtime.enter(), tempfile::tempdir().expect("a folder"));
    let _node = Node::start(&data);
    let client = Client::builder().server(format!("http://127.0.0.1:{PORT}")).deadline(Duration::from_secs(60));
    let client = client.build().expect("a client");
    let producer = client.producer();
    let mut group = c.benchmark_group(format!("{JOBS} single jobs of {CALLERS} callers, to so many workers"));
    group.throughput(Throughput::Elements(JOBS as u64));
    for workers in [4, 32] {
        let queue = format!("bench-{workers}");
        let mut came = work(&client, &queue, workers);
        group.bench_function(BenchmarkId::from_parameter(workers), |b| {
            b.iter(|| {
                runtime.block_on(async {
                    enqueue(&producer, &queue).await;
                    for _ in 0..JOBS {
                        came.recv().await.expect("workers");
                    }
                });
            });
        });
    }
    group.finish();
}

criterion_group! {
    name = all;
    config = Criterion::default().sample_size(30);
    targets = benches
}
criterion_main!(all);
