//! Standard input that does not keep the program from exiting.
//!
//! A read of tokio's own cannot be cancelled, and the runtime waits for it when it shuts down.

use std::io::{self, ErrorKind, Read};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::mpsc;

/// Bytes that are read at a time.
const PART_BYTES: usize = 1 << 20;

/// Standard input, read by a detached thread.
pub(super) struct Stdin {
    parts: mpsc::Receiver<io::Result<Bytes>>,
    unread: Bytes,
}

impl Stdin {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, parts) = mpsc::channel(1);
        std::thread::Builder::new().name("stdin".into()).spawn(move || forward(&sender))?;
        Ok(Self { parts, unread: Bytes::new() })
    }
}

impl AsyncRead for Stdin {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread = ready!(self.parts.poll_recv(context)).transpose()?.unwrap_or_default();
        }
        let length = self.unread.len().min(to.remaining());
        to.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

fn forward(parts: &mpsc::Sender<io::Result<Bytes>>) {
    let mut buffer = vec![0; PART_BYTES];
    loop {
        let part = match io::stdin().read(&mut buffer) {
            Ok(0) => return,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            read => read.map(|length| Bytes::copy_from_slice(&buffer[..length])),
        };
        let is_last = part.is_err();
        if parts.blocking_send(part).is_err() || is_last {
            return;
        }
    }
}
