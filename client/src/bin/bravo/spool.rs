//! Streams as temporary files: an upload states its length first, and may have to be sent again.

use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use tempfile::NamedTempFile;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncWriteExt};

use crate::exit::Failure;

/// All of standard input, in a file that goes when it is dropped.
pub(crate) async fn stdin() -> Result<NamedTempFile, Failure> {
    copy(tokio::io::stdin()).await.map_err(|error| Failure::Usage(format!("standard input: {error}")))
}

/// The same of a pipe; none if the path names anything else.
pub(crate) async fn if_pipe(path: &Path) -> Result<Option<NamedTempFile>, Failure> {
    if !path.metadata().is_ok_and(|about| about.file_type().is_fifo()) {
        return Ok(None);
    }
    let failed = |error: io::Error| Failure::Usage(format!("{}: {error}", path.display()));
    copy(File::open(path).await.map_err(failed)?).await.map(Some).map_err(failed)
}

async fn copy(mut input: impl AsyncRead + Unpin) -> io::Result<NamedTempFile> {
    let spooled = NamedTempFile::new()?;
    let mut file = File::from_std(spooled.reopen()?);
    tokio::io::copy(&mut input, &mut file).await?;
    file.flush().await?;
    Ok(spooled)
}
