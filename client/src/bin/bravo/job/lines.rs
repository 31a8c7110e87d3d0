//! `bravo job enqueue --lines`: one job per line of stdin. Each line stands for itself: one that is refused is named,
//! and the others are taken.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::time::Instant;

use bravo_client::{Client, Enqueued, Error, NewJob, Pending, Producer, limits};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, BufReader};

use super::enqueue::{Args, is_json};
use super::stdin::Stdin;
use crate::exit::Failure;
use crate::global::Format;
use crate::output::{remark, show};
use crate::text;

/// Lines that go together, when they are there together.
const CHUNK_LINES: usize = 250;
const CHUNK_BYTES: usize = 1 << 20;
/// Chunks without an answer, beyond which reading waits.
const PENDING_MAX: usize = 256;
/// Refused lines after which no more are read: something else is wrong.
const REFUSED_MAX: u64 = 1_000;
/// A line is held in memory.
const LINE_BYTES_MAX: usize = 256 << 20;
/// Bytes of a line that are kept: the longest one, its end, and one to tell that it is too long.
const LINE_BYTES_KEPT: u64 = LINE_BYTES_MAX as u64 + 3;

/// Lines that go together.
#[derive(Default)]
struct Chunk {
    numbers: Vec<u64>,
    jobs: Vec<NewJob>,
    bytes: usize,
}

/// What became of lines.
#[derive(Default)]
struct Tally {
    jobs: usize,
    refused: u64,
}

impl Tally {
    fn refuse(&mut self, number: u64, why: &str) {
        self.refused += 1;
        remark(&format!("bravo: line {number}: {why}"));
    }
}

pub(super) async fn run(args: &Args, client: &Client, format: Format) -> Result<(), Failure> {
    let template = args.job()?;
    let producer = client.producer();
    let stdin = Stdin::start().map_err(unreadable)?;
    let mut lines = BufReader::with_capacity(1 << 20, text::utf8(stdin).await.map_err(unreadable)?);
    let start = Instant::now();
    let mut tally = Tally::default();
    let mut pending = VecDeque::new();
    let (mut number, mut at_end, mut failed) = (0, false, None);
    while !at_end && failed.is_none() {
        let mut chunk = Chunk::default();
        while chunk.jobs.len() < CHUNK_LINES && chunk.bytes < CHUNK_BYTES {
            let mut line = Vec::new();
            let read = {
                let mut reading = pin!(read_line(&mut lines, &mut line));
                loop {
                    // Whoever writes a line now and then hears of those before it meanwhile.
                    tokio::select! {
                        biased;
                        read = &mut reading => break Some(read),
                        answer = first(&mut pending), if !pending.is_empty() => {
                            let Some((_, chunk)) = pending.pop_front() else { continue };
                            failed = settle(&producer, answer, chunk, &mut tally).await.err();
                            if failed.is_some() {
                                break None;
                            }
                        }
                    }
                }
            };
            let Some(read) = read else { break };
            if !matches!(read, Ok(true)) {
                at_end = read.is_ok();
                failed = read.err().map(unreadable);
                break;
            }
            number += 1;
            chunk.bytes += line.len();
            match job_of(args, &template, line) {
                Ok(Some(job)) => {
                    chunk.numbers.push(number);
                    chunk.jobs.push(job);
                }
                Ok(None) => {}
                Err(why) => tally.refuse(number, &why),
            }
            // An interactive writer does not wait for more lines.
            if lines.buffer().is_empty() {
                break;
            }
        }
        // The producer bounds what waits by its size there, where a large line is a short name.
        let is_large = chunk.bytes > limits::PAYLOAD_BYTES_MAX;
        // A second chunk in flight would overtake one that is refused or sent again.
        let pending_max = if is_large || args.order_key.is_some() { 0 } else { PENDING_MAX };
        if !chunk.jobs.is_empty() {
            pending.push_back((producer.submit(chunk.jobs.clone()).await, chunk));
        }
        while pending.len() > pending_max && failed.is_none() {
            let answer = first(&mut pending).await;
            let Some((_, chunk)) = pending.pop_front() else { break };
            failed = settle(&producer, answer, chunk, &mut tally).await.err();
        }
        if tally.refused >= REFUSED_MAX {
            failed = failed.or(Some(Failure::No(format!("{} lines were refused", tally.refused))));
        }
    }
    // What was handed over goes its way, and counts.
    while !pending.is_empty() {
        let answer = first(&mut pending).await;
        let Some((_, chunk)) = pending.pop_front() else { break };
        let settled = settle(&producer, answer, chunk, &mut tally).await;
        failed = failed.or(settled.err());
    }
    let seconds = start.elapsed().as_secs_f64();
    #[allow(clippy::cast_precision_loss)]
    let rate = tally.jobs as f64 / seconds.max(1e-9);
    match format {
        Format::Table => remark(&format!("{} jobs in {seconds:.2} s, {rate:.0} jobs/s", tally.jobs)),
        Format::Json => {
            let told = serde_json::json!({ "jobs": tally.jobs, "refused": tally.refused, "seconds": seconds });
            show(format, &told, |_| String::new())?;
        }
    }
    if failed.is_some() && !at_end {
        remark(&format!("bravo: lines after {number} were not read"));
    }
    match (failed, tally.refused) {
        (Some(failure), _) => Err(failure),
        (None, 0) => Ok(()),
        (None, refused) => Err(Failure::No(format!("lines that were not taken: {refused}"))),
    }
}

fn unreadable(error: io::Error) -> Failure {
    Failure::Usage(format!("stdin: {error}"))
}

/// What became of the chunk that was handed over first.
async fn first(pending: &mut VecDeque<(Result<Pending, Error>, Chunk)>) -> Result<Vec<Enqueued>, Error> {
    match pending.front_mut() {
        Some((Ok(handed), _)) => handed.await,
        Some((Err(error), _)) => Err(error.clone()),
        None => Ok(Vec::new()),
    }
}

/// Counts what became of a chunk; without lines that are refused it is handed over again.
async fn settle(
    producer: &Producer,
    mut answer: Result<Vec<Enqueued>, Error>,
    mut chunk: Chunk,
    tally: &mut Tally,
) -> Result<(), Failure> {
    loop {
        let error = match answer {
            Ok(jobs) => {
                tally.jobs += jobs.len();
                return Ok(());
            }
            Err(error) => error,
        };
        let Some((place, why)) = place_of(&error).filter(|(place, _)| *place < chunk.jobs.len()) else {
            let (first, last) = (chunk.numbers.first().unwrap_or(&0), chunk.numbers.last().unwrap_or(&0));
            let fate = if matches!(error, Error::Refused(_)) { "were not taken" } else { "may have been taken or not" };
            remark(&format!("bravo: lines {first} to {last} {fate}"));
            return Err(error.into());
        };
        chunk.jobs.remove(place);
        tally.refuse(chunk.numbers.remove(place), &why);
        if chunk.jobs.is_empty() {
            return Ok(());
        }
        answer = match producer.submit(chunk.jobs.clone()).await {
            Ok(pending) => pending.await,
            Err(error) => Err(error),
        };
    }
}

/// Of jobs that went together, which one was refused, and why.
fn place_of(error: &Error) -> Option<(usize, String)> {
    // What may pass later is no job's fault: the place is that of whichever was looked at first.
    let Error::Refused(refusal) = error else { return None };
    if error.is_retryable() {
        return None;
    }
    let (place, what) = refusal.detail.strip_prefix("jobs[")?.split_once(']')?;
    let what = what.trim_start_matches(['.', ':', ' ']);
    Some((place.parse().ok()?, format!("{}: {what}", refusal.code)))
}

/// Reads a line, of one that is too long only its beginning; false at the end.
async fn read_line(lines: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> io::Result<bool> {
    let is_there = (&mut *lines).take(LINE_BYTES_KEPT).read_until(b'\n', line).await? > 0;
    if line.len() as u64 == LINE_BYTES_KEPT {
        let mut rest = Vec::new();
        while !line.ends_with(b"\n") && !rest.ends_with(b"\n") {
            rest.clear();
            if (&mut *lines).take(CHUNK_BYTES as u64).read_until(b'\n', &mut rest).await? == 0 {
                break;
            }
        }
    }
    Ok(is_there)
}

/// The job of a line; none of an empty one.
fn job_of(args: &Args, template: &NewJob, mut line: Vec<u8>) -> Result<Option<NewJob>, String> {
    while line.last().is_some_and(|byte| matches!(byte, b'\n' | b'\r')) {
        line.pop();
    }
    if line.is_empty() {
        return Ok(None);
    }
    if line.len() > LINE_BYTES_MAX {
        return Err(format!("too long: a line has at most {LINE_BYTES_MAX} bytes"));
    }
    if args.json_lines {
        return if is_json(&line) { Ok(Some(template.clone().json_text(line))) } else { Err("not JSON".into()) };
    }
    let text = String::from_utf8(line).map_err(|_| "not UTF-8")?;
    template.clone().json(&text).map(Some).map_err(|error| error.to_string())
}
