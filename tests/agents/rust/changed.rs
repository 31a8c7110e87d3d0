//! The next version of the agent: it does research before it plans, and has the draft checked.

mod model;

use bravo_client::{Client, Failure, RunContext, Worker};
use futures_util::future::try_join_all;
use std::time::Duration;

async fn llm(run: &RunContext, prompt: String) -> Result<String, Failure> {
    run.step("llm", &prompt, || model::complete(&prompt, run.step_id())).retries(5).await
}

async fn draft(run: &RunContext, notes: &str) -> Result<String, Failure> {
    let text = model::complete(&format!("draft {notes}"), run.step_id()).await?;
    try_join_all(text.split(' ').map(|token| run.emit(token))).await?;
    Ok(text)
}

async fn report(run: RunContext, topic: String) -> Result<String, Failure> {
    let research = llm(&run, format!("research {topic}")).await?;
    let notes = llm(&run, format!("plan {topic}")).await? + &research;
    let text = run.step("draft", &notes, || draft(&run, &notes)).await?;
    let text = llm(&run, format!("check {text}")).await?;
    if run.ask("publish").timeout(Duration::from_hours(7 * 24)).await? != Some(true) {
        return Ok("rejected".into());
    }
    let parts = (0..20).map(|part| run.run_on::<String>("section", &format!("{topic} {part}")));
    llm(&run, format!("publish {} parts of {text}", try_join_all(parts).await?.len())).await
}

#[tokio::main]
async fn main() -> Result<(), bravo_client::Error> {
    let section = |run: RunContext, title: String| async move { llm(&run, format!("write {title}")).await };
    let worker = Worker::tasks(&Client::from_env()?).task("report", report).task("section", section);
    worker.lease_ms(2_000).concurrency(50).work(std::future::pending()).await.map(drop)
}
