//! One job as one command.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use bravo_client::{Failure, JobContext, Output, limits};
use bravo_model::raw::Raw;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdin, Command};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::group::Group;
use crate::guard::Guard;
use crate::text;

/// Each command's output is held in memory.
const STDOUT_BYTES_MAX: usize = 256 << 20;
const TOO_MUCH: &str = "stdout has more than 256 MiB: put what is large into an artifact, and logs into stderr";
const STDERR_BYTES_KEPT: usize = 2 << 10;
/// How long children that outlive the command may hold its output open.
const LINGER: Duration = Duration::from_secs(1);

/// What is run for each job.
pub(super) struct Exec {
    pub(super) command: String,
    /// For commands that use the command line themselves.
    pub(super) variables: Vec<(&'static str, OsString)>,
    pub(super) kill_after: Duration,
    pub(super) guard: Guard,
}

/// Runs the command for the job.
pub(super) async fn run(exec: Arc<Exec>, job: JobContext) -> Result<Output, Failure> {
    let Exec { command, variables, kill_after, guard } = &*exec;
    let progress: Option<Raw<String>> = job.last_progress().ok().flatten();
    let mut child = Command::new("sh")
        .args(["-c", command])
        .envs(progress.map(|progress| ("BRAVO_PROGRESS", progress.get().to_owned())))
        .envs(variables.iter().map(|(name, value)| (name, value)))
        .env("BRAVO_JOB_ID", job.id())
        .env("BRAVO_LEASE_TOKEN", job.lease_token().to_string())
        .env("BRAVO_ATTEMPT", job.attempt().to_string())
        .env("BRAVO_QUEUE", job.queue())
        .env("BRAVO_PROJECT_ID", job.project())
        .env("BRAVO_WORKFLOW_ID", job.workflow().unwrap_or_default())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()?;
    let group = Group::new(child.id(), guard.clone());
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());

    let too_much = Notify::new();
    let given_up = CancellationToken::new();
    let mut talk = std::pin::pin!(async {
        let fed = given_up.run_until_cancelled(feed(stdin, job.payload()));
        let (_, stdout, stderr) = tokio::join!(fed, head(stdout, &too_much, &given_up), tail(stderr, &given_up));
        (stdout, stderr)
    });
    let mut said = None;
    let ended = loop {
        tokio::select! {
            status = child.wait() => break Ok(status?),
            output = &mut talk, if said.is_none() => said = Some(output),
            () = too_much.notified() => break Err(Failure::new(TOO_MUCH)),
            () = job.cancelled() => break Err(job.cancellation()),
        }
    };
    let status = match ended {
        Ok(status) => status,
        Err(failure) => {
            // The shell may go at once, and what it started still clean up. Who left the group is not waited for.
            let ended = async {
                let ended = child.wait().await;
                if said.is_none() {
                    let _ = tokio::time::timeout(*kill_after + LINGER, talk).await;
                }
                ended
            };
            group.end(ended, *kill_after).await?;
            return Err(failure);
        }
    };
    if said.is_none() {
        said = tokio::time::timeout(LINGER, &mut talk).await.ok();
    }
    match said {
        Some((stdout, stderr)) => {
            group.release();
            outcome(status, stdout, &stderr)
        }
        // Children went on in the background, with the command's output in their hands.
        None => {
            group.kill();
            let said = tokio::time::timeout(LINGER, &mut talk).await;
            // Who left the group may hold it for ever.
            given_up.cancel();
            let (stdout, stderr) = if let Ok(said) = said { said } else { talk.await };
            outcome(status, stdout, &stderr)
        }
    }
}

fn outcome(status: ExitStatus, stdout: Option<Vec<u8>>, stderr: &str) -> Result<Output, Failure> {
    if !status.success() {
        // As "exit status: 3", or "signal: 9 (SIGKILL)".
        return Err(Failure::new(format!("{status}: {stderr}").trim_end().trim_end_matches(':')));
    }
    let stdout = stdout.ok_or_else(|| Failure::new(TOO_MUCH))?;
    if stdout.trim_ascii().is_empty() {
        return Ok(Output::none());
    }
    if let Some(json) = text::json(&stdout) {
        return Ok(Output::json_text(json.trim().to_owned()));
    }
    let Ok(text) = str::from_utf8(&stdout) else { return Ok(Output::bytes(stdout)) };
    let text = text.trim_end_matches('\n');
    let quoted = serde_json::to_string(text)?;
    // Quotes and escapes make it longer. As bytes it needs no artifact, and a workflow reads those as the same text.
    let is_too_long = quoted.len() > limits::PAYLOAD_BYTES_MAX && stdout.len() <= limits::PAYLOAD_BYTES_MAX;
    Ok(if is_too_long { Output::bytes(text.to_owned()) } else { Output::json_text(quoted) })
}

/// Writes the payload; a command need not read it.
async fn feed(stdin: Option<ChildStdin>, payload: &[u8]) {
    if let Some(mut stdin) = stdin {
        drop(stdin.write_all(payload).await);
    }
}

/// All that comes, unless it is too much.
async fn head(
    stdout: Option<impl AsyncRead + Unpin>,
    too_much: &Notify,
    given_up: &CancellationToken,
) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    let limit = STDOUT_BYTES_MAX as u64;
    let mut stdout = stdout?.take(limit + 1);
    while given_up.run_until_cancelled(stdout.read_buf(&mut text)).await.unwrap_or(Ok(0)).ok()? > 0 {}
    if text.len() > STDOUT_BYTES_MAX {
        // The command is stopped: it would work on in vain.
        too_much.notify_one();
        return None;
    }
    Some(text)
}

/// The end of what comes; all of it goes to the worker's stderr.
async fn tail(stderr: Option<impl AsyncRead + Unpin>, given_up: &CancellationToken) -> String {
    let mut kept: VecDeque<u8> = VecDeque::new();
    let mut buffer = [0; 1 << 10];
    if let Some(mut stderr) = stderr {
        while let Some(Ok(count @ 1..)) = given_up.run_until_cancelled(stderr.read(&mut buffer)).await {
            let _ = tokio::io::stderr().write_all(&buffer[..count]).await;
            kept.extend(&buffer[..count]);
            kept.drain(..kept.len().saturating_sub(STDERR_BYTES_KEPT));
        }
    }
    String::from_utf8_lossy(kept.make_contiguous()).trim().to_owned()
}
