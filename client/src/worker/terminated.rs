//! The usual reason for a worker to stop.

/// Is ready when the process gets SIGTERM, as systemd and Kubernetes send it, or SIGINT: what a worker takes for its shutdown.
/// From this call on neither signal ends the process by itself. Call it within a runtime.
pub fn terminated() -> std::io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    #[tokio::test]
    async fn a_signal_is_heard_though_it_came_before_anybody_waited() {
        assert!(super::terminated().unwrap().now_or_never().is_none());
        let terminated = super::terminated().unwrap();
        let kill = format!("kill -TERM {}", std::process::id());
        assert!(std::process::Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        terminated.await;
    }
}
