//! What the machine takes for a replicated write at 1,000 jobs/s, with none of Bravo.
//!
//! The leader sends jobs to one follower, both write and sync them, and the producer is answered. A worker then gets them, and its
//! acks are read with the next write. There is no third node, encryption, encoding or state. Each part is a thread with a socket on
//! loopback. The files are in `TMPDIR`, which must be on the disk that is to be measured.

use std::fs::File;
use std::io::{ErrorKind, Read, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

const JOBS: usize = 6_000;
const JOB_BYTES: usize = 256;
const APART: Duration = Duration::from_millis(1);
const ROUNDS: usize = 5;
const FIGURES: [&str; 4] = ["jobs in a write", "enqueue, p50 ms", "p99 ms", "CPU-s of both nodes per 100,000"];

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

/// Whole jobs: all that have come, and at least so many.
fn receive<'a>(socket: &mut TcpStream, buffer: &'a mut [u8], jobs_min: usize) -> Result<&'a [u8]> {
    let mut bytes = 0;
    while bytes < jobs_min * JOB_BYTES || !bytes.is_multiple_of(JOB_BYTES) {
        bytes += Some(socket.read(&mut buffer[bytes..])?).filter(|read| *read > 0).ok_or(ErrorKind::UnexpectedEof)?;
    }
    Ok(&buffer[..bytes])
}

/// Does something with all jobs, and answers with a byte for each.
fn serve(mut socket: TcpStream, mut work: impl FnMut(&[u8]) -> Result<()>) -> Result<f64> {
    let (mut buffer, mut done) = (vec![0; JOBS * JOB_BYTES], 0);
    while done < JOBS {
        let jobs = receive(&mut socket, &mut buffer, 1)?;
        work(jobs)?;
        socket.write_all(&jobs[..jobs.len() / JOB_BYTES])?;
        done += jobs.len() / JOB_BYTES;
    }
    cpu_seconds()
}

/// Waits for at least `together` jobs before each write. Answers its CPU time, and how many writes there were.
fn lead(together: usize, mut log: Log, [mut producer, mut follower, mut worker]: [TcpStream; 3]) -> Result<(f64, u32)> {
    let (mut buffer, mut acks) = (vec![0; JOBS * JOB_BYTES], Vec::new());
    let (mut done, mut writes) = (0, 0);
    while done < JOBS {
        let jobs = receive(&mut producer, &mut buffer, together.min(JOBS - done))?;
        worker.read_exact(&mut acks)?;
        follower.write_all(jobs)?;
        log.append(jobs)?;
        acks.resize(jobs.len() / JOB_BYTES, 0);
        follower.read_exact(&mut acks)?;
        producer.write_all(&acks)?;
        worker.write_all(jobs)?;
        (done, writes) = (done + acks.len(), writes + 1);
    }
    worker.read_exact(&mut acks)?;
    Ok((cpu_seconds()?, writes))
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

/// The [`FIGURES`] of one round.
#[expect(clippy::unwrap_used, reason = "a thread's panic ends the program")]
fn measure(together: usize) -> Result<[f64; 4]> {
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
        let ((leading, writes), following) = (leader.join().unwrap()?, follower.join().unwrap()?);
        Ok([JOBS as f64 / f64::from(writes), ms(50), ms(99), (leading + following) * 1e5 / JOBS as f64])
    })
}

fn main() -> Result<()> {
    for together in 1..=3 {
        let mut rounds = (0..ROUNDS).map(|_| measure(together)).collect::<Result<Vec<_>>>()?;
        for (figure, name) in FIGURES.into_iter().enumerate() {
            rounds.sort_by(|one, other| one[figure].total_cmp(&other[figure]));
            let [least, median, most] = [0, ROUNDS / 2, ROUNDS - 1].map(|round| rounds[round][figure]);
            println!("{name}: {median:.2} ({least:.2} to {most:.2})");
        }
        println!();
    }
    Ok(())
}
