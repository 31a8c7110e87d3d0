//! What the machine takes for a replicated write at 1,000 jobs/s, with none of Bravo: a floor under its latency and CPU time.
//!
//! The leader sends jobs to one follower, both write and sync them, and the producer is answered. A worker gets the jobs of the
//! write before, and acknowledges them. There is no third node, encryption, encoding or state. Each part is a thread with a
//! socket on loopback, and the files are in `TMPDIR`.

use std::fs::File;
use std::io::{Read, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

const JOBS: usize = 6_000;
const JOB_BYTES: usize = 256;
const APART: Duration = Duration::from_millis(1);
const ROUNDS: usize = 5;

fn connected() -> Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let ends = (TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0);
    ends.0.set_nodelay(true)?;
    ends.1.set_nodelay(true)?;
    Ok(ends)
}

/// A file whose blocks were written before, so that a sync changes no table of the file system.
struct Log {
    file: File,
    end: u64,
}

impl Log {
    fn new() -> Result<Self> {
        let mut file = tempfile::tempfile()?;
        for _ in 0..JOBS {
            file.write_all(&[0; JOB_BYTES])?;
        }
        file.sync_all()?;
        Ok(Self { file, end: 0 })
    }

    fn append(&mut self, jobs: &[u8]) -> Result<()> {
        self.file.write_all_at(jobs, self.end)?;
        self.end += jobs.len() as u64;
        self.file.sync_data()
    }
}

/// Of this thread. Needs Linux.
fn cpu_seconds() -> Result<f64> {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanos: f64 = times.split(' ').next().unwrap_or_default().parse().map_err(std::io::Error::other)?;
    Ok(nanos / 1e9)
}

/// Does something with what comes, and answers with a byte, until the other side has gone.
fn serve(mut socket: TcpStream, mut work: impl FnMut(&[u8]) -> Result<()>) -> Result<f64> {
    let mut buffer = vec![0; JOBS * JOB_BYTES];
    while let Ok(read @ 1..) = socket.read(&mut buffer) {
        work(&buffer[..read])?;
        socket.write_all(&[1])?;
    }
    cpu_seconds()
}

/// Waits for at least `together` jobs before each write.
fn lead(together: usize, mut log: Log, [mut producer, mut follower, mut worker]: [TcpStream; 3]) -> Result<f64> {
    let (mut buffer, mut done, mut is_acked) = (vec![0; JOBS * JOB_BYTES], 0, true);
    while done < JOBS {
        let mut read = 0;
        while read < together.min(JOBS - done) * JOB_BYTES || !read.is_multiple_of(JOB_BYTES) {
            read += producer.read(&mut buffer[read..])?;
        }
        if !std::mem::take(&mut is_acked) {
            worker.read_exact(&mut [0])?;
        }
        follower.write_all(&buffer[..read])?;
        log.append(&buffer[..read])?;
        follower.read_exact(&mut [0])?;
        producer.write_all(&buffer[..read / JOB_BYTES])?;
        worker.write_all(&buffer[..read])?;
        done += read / JOB_BYTES;
    }
    worker.read_exact(&mut [0])?;
    cpu_seconds()
}

/// When each job was sent.
fn produce(mut leader: &TcpStream) -> Result<Vec<Instant>> {
    let began = Instant::now();
    let send = |job: usize| {
        sleep((began + APART * job as u32).saturating_duration_since(Instant::now()));
        let at = Instant::now();
        leader.write_all(&[7; JOB_BYTES]).map(|()| at)
    };
    (0..JOBS).map(send).collect()
}

/// An enqueue's p50 and p99 in ms, and the CPU-s of both nodes for 100,000 jobs.
#[expect(clippy::unwrap_used, reason = "a thread's panic ends the bench")]
fn measure(together: usize) -> Result<[f64; 3]> {
    let ((producer, calls), (to_follower, follower), (to_worker, worker)) = (connected()?, connected()?, connected()?);
    let (own, mut copy) = (Log::new()?, Log::new()?);
    scope(|threads| {
        let leader = threads.spawn(|| lead(together, own, [calls, to_follower, to_worker]));
        let follower = threads.spawn(|| serve(follower, |jobs| copy.append(jobs)));
        threads.spawn(|| serve(worker, |_| Ok(())));
        let sent = threads.spawn(|| produce(&producer));
        let answered = (0..JOBS).map(|_| (&producer).read_exact(&mut [0]).map(|()| Instant::now()));
        let answered = answered.collect::<Result<Vec<_>>>()?;
        let mut waits: Vec<_> = sent.join().unwrap()?.into_iter().zip(answered).map(|(from, to)| to - from).collect();
        waits.sort();
        let ms = |percent: usize| waits[JOBS * percent / 100].as_secs_f64() * 1e3;
        Ok([ms(50), ms(99), (leader.join().unwrap()? + follower.join().unwrap()?) * 1e5 / JOBS as f64])
    })
}

fn main() -> Result<()> {
    for together in 1..=3 {
        let mut rounds = (0..ROUNDS).map(|_| measure(together)).collect::<Result<Vec<_>>>()?;
        print!("{together} jobs in a write:");
        for (figure, name) in ["p50 ms", "p99 ms", "CPU-s per 100,000"].into_iter().enumerate() {
            rounds.sort_by(|one, other| one[figure].total_cmp(&other[figure]));
            let [least, median, most] = [0, ROUNDS / 2, ROUNDS - 1].map(|round| rounds[round][figure]);
            print!("  {name} {median:.2} ({least:.2} to {most:.2})");
        }
        println!();
    }
    Ok(())
}
