//! The command line: runs seeds side by side, each in a process of its own, and says what they found.

use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use bravo_model::planted::Bug;
use parking_lot::Mutex;

use crate::calls::isolate;
use crate::run::{JOURNAL, Order, VERDICT};
use crate::verdict::Verdict;

/// The variable that tells a process which seed to run.
pub(crate) const ORDER: &str = "BRAVO_SIMULATE";
/// All other variables of that process. It has one heap that keeps what was freed. Large blocks are mapped apart, since sled
/// asks for megabytes of zeros that it never touches. It trusts none of this machine's certificate authorities, which each
/// start of a node would read.
const ENVIRONMENT: [(&str, &str); 3] = [
    ("MALLOC_ARENA_MAX", "1"),
    (
        "GLIBC_TUNABLES",
        "glibc.malloc.tcache_count=4096:glibc.malloc.trim_threshold=4000000000:glibc.malloc.mmap_threshold=1000000:\
         glibc.malloc.top_pad=500000",
    ),
    ("SSL_CERT_FILE", "/dev/null"),
];
/// A run that takes longer than this, really, spins without looking at a clock.
const HANGS_AFTER: Duration = Duration::from_secs(600);

/// Runs whole clusters on virtual time, and breaks them. A seed gives the same run each time, with the same build.
#[derive(clap::Parser)]
#[command(name = "simulate")]
pub(crate) struct Options {
    /// How many seeds to run.
    #[arg(long, default_value_t = 50)]
    seeds: u64,
    /// The first of them.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run this seed alone, and print its faults and the story of one job.
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Whose story: the id of a job or workflow. By default that of the first finding, or of a job that had a hard time.
    #[arg(long, requires = "seed", value_name = "ID")]
    job: Option<String>,
    /// Print the whole journal: all calls, and what the nodes logged.
    #[arg(long, requires = "seed")]
    journal: bool,
    /// Plant a bug, or each in turn with `all`. Then seeds run until one finds it, and it is a failure if none does.
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
    /// Check all rows of a replica after each Nth entry.
    #[arg(long, default_value_t = 32, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rows_every: u64,
    /// Only found each cluster, under faults. Such seeds are much shorter.
    #[arg(long)]
    founding: bool,
    /// How many seeds at a time. By default one for each core.
    #[arg(long, value_name = "N")]
    parallel: Option<usize>,
}

impl Options {
    pub(crate) fn run(&self) -> anyhow::Result<ExitCode> {
        let is_named = |bug: &Bug| self.plant.as_ref().is_some_and(|name| name == "all" || *name == format!("{bug:?}"));
        let bugs: Vec<Bug> = Bug::ALL.into_iter().filter(is_named).collect();
        anyhow::ensure!(self.plant.is_none() || !bugs.is_empty(), "--plant: `all`, or one of {:?}", Bug::ALL);
        let is_good = match self.seed {
            Some(seed) => self.replay(self.order(seed, bugs.first().copied()))?,
            None if bugs.is_empty() => self.search()?,
            None => bugs.iter().map(|bug| self.hunt(*bug)).collect::<anyhow::Result<Vec<_>>>()?.iter().all(|is| *is),
        };
        Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn order(&self, seed: u64, bug: Option<Bug>) -> Order {
        Order { seed, bug, rows_every: self.rows_every, is_founding: self.founding }
    }

    /// Runs the seeds until `told` answers false.
    fn each_seed(&self, bug: Option<Bug>, told: impl Fn(u64, Verdict) -> bool + Sync) -> anyhow::Result<()> {
        let (next, goes_on) = (AtomicU64::new(self.from), AtomicBool::new(true));
        let work = |worker| {
            loop {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed - self.from >= self.seeds || !goes_on.load(Ordering::Relaxed) {
                    return anyhow::Ok(());
                }
                let (verdict, _) = run_one(self.order(seed, bug), worker)?;
                goes_on.fetch_and(told(seed, verdict), Ordering::Relaxed);
            }
        };
        let workers = self.parallel.map_or_else(|| std::thread::available_parallelism().map(usize::from), Ok)?;
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..workers).map(|worker| scope.spawn(move || work(worker))).collect();
            workers.into_iter().try_for_each(|worker| worker.join().ok().context("a worker panicked")?)
        })
    }

    /// Whether all seeds pass.
    fn search(&self) -> anyhow::Result<bool> {
        let (began, failed, counts) = (Instant::now(), AtomicU64::new(0), Mutex::new(BTreeMap::<String, u64>::new()));
        let done = AtomicU64::new(0);
        self.each_seed(None, |seed, verdict| {
            if let Some(finding) = verdict.findings.first() {
                failed.fetch_add(1, Ordering::Relaxed);
                println!("seed {seed}: {finding}");
            }
            verdict.counts.into_iter().for_each(|(what, count)| *counts.lock().entry(what).or_default() += count);
            let done = done.fetch_add(1, Ordering::Relaxed) + 1;
            if done.is_multiple_of(100) {
                eprintln!("{done} seeds after {:.0?}", began.elapsed());
            }
            true
        })?;
        counts.lock().iter().for_each(|(what, count)| println!("{count:>10}  {what}"));
        let failed = failed.into_inner();
        println!("{failed} of {} seeds failed, in {:.0?}", self.seeds, began.elapsed());
        Ok(failed == 0)
    }

    /// Whether a seed finds the bug. A seed that fails without it too does not count.
    fn hunt(&self, bug: Bug) -> anyhow::Result<bool> {
        let found = Mutex::new(BTreeMap::new());
        let passes_without = |seed| run_one(self.order(seed, None), 0).is_ok_and(|run| run.0.findings.is_empty());
        self.each_seed(Some(bug), |seed, verdict| {
            let finding = verdict.findings.into_iter().next().filter(|_| passes_without(seed));
            finding.map(|finding| found.lock().insert(seed, finding)).is_none()
        })?;
        let first = found.into_inner().pop_first();
        match &first {
            Some((seed, finding)) => println!("{bug:?} is found by seed {seed}: {finding:.160}"),
            None => println!("{bug:?} is NOT FOUND by {} seeds", self.seeds),
        }
        Ok(first.is_some())
    }

    /// Whether the seed passes.
    fn replay(&self, order: Order) -> anyhow::Result<bool> {
        let (verdict, journal) = run_one(order, 0)?;
        let words =
            |line: &str| line.split(|c: char| !c.is_alphanumeric() && c != '-').map(str::to_owned).collect::<Vec<_>>();
        let is_id = |word: &String| {
            word.starts_with(['j', 'w']) && word[1..].split('-').filter_map(|n| n.parse::<u64>().ok()).count() == 2
        };
        let troubled = journal.lines().filter(|line| line.contains("Unknown("));
        let of_interest = verdict.findings.iter().map(String::as_str).chain(troubled).chain(journal.lines());
        let job = self.job.clone().or_else(|| of_interest.flat_map(words).find(is_id)).unwrap_or_default();
        let is_told = |line: &&str| {
            words(line)
                .iter()
                .any(|word| *word == job && !job.is_empty() || ["Plan", "FAULT", "NOW"].contains(&word.as_str()))
        };
        journal.lines().filter(|line| self.journal || is_told(line)).for_each(|line| println!("{line}"));
        verdict.findings.iter().for_each(|finding| println!("seed {}: {finding}", order.seed));
        println!("digest {}", verdict.digest);
        Ok(verdict.findings.is_empty())
    }
}

/// Runs a seed; gives its verdict and its journal.
fn run_one(order: Order, worker: usize) -> anyhow::Result<(Verdict, String)> {
    // In memory where that can be had. Nothing is synced for real in either place.
    let folder = tempfile::Builder::new().prefix("bravo-").tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir())?;
    let mut command = Command::new("/proc/self/exe");
    command.arg0("simulate").env_clear().env(ORDER, order.to_string()).envs(ENVIRONMENT);
    command
        .current_dir(folder.path())
        .stdin(Stdio::null())
        .stderr(std::fs::File::create(folder.path().join("stderr"))?);
    command.envs(std::env::var_os("RUST_LOG").map(|filter| ("RUST_LOG", filter)));
    isolate(&mut command, worker);
    let (mut process, began) = (command.spawn().context("starting a run")?, Instant::now());
    let status = loop {
        if let Some(status) = process.try_wait()? {
            break status;
        }
        if began.elapsed() > HANGS_AFTER {
            process.kill()?;
        }
        std::thread::sleep(Duration::from_millis(10));
    };
    let read = |name: &str| std::fs::read_to_string(Path::join(folder.path(), name)).unwrap_or_default();
    let crashed =
        || Verdict { findings: vec![format!("crashed or hung: {status}: {}", read("stderr"))], ..Verdict::default() };
    Ok((serde_json::from_str(&read(VERDICT)).unwrap_or_else(|_| crashed()), read(JOURNAL)))
}
