//! What is made of a data folder.

use std::io::BufWriter;
use std::path::{Path, PathBuf};

use anyhow::Context;
use bravo_model::Time;
use bravo_services::backup::{Chunk, Writer};
use bytes::Bytes;
use tempfile::NamedTempFile;

use super::folder::NewFolder;

pub(super) enum Out {
    Nothing,
    Backup(BackupFile),
    Folder(Box<NewFolder>),
}

/// A backup that gets its name when it is whole.
pub(crate) struct BackupFile {
    pub(crate) writer: Writer<BufWriter<NamedTempFile>>,
    path: PathBuf,
}

impl BackupFile {
    /// Begins a backup as of a time, of rows by these rules at most.
    pub(crate) fn begin(path: &Path, cluster: &str, partitions: u16, rules: u32, at: Time) -> anyhow::Result<Self> {
        anyhow::ensure!(!path.exists(), "{} is there already", path.display());
        let file = BufWriter::new(NamedTempFile::new_in(folder_of(path))?);
        Ok(Self { writer: Writer::begin(file, cluster, partitions, rules, at)?, path: path.to_owned() })
    }

    /// All of it is there.
    pub(crate) fn end(self) -> anyhow::Result<()> {
        let file = self.writer.end()?.into_inner().map_err(|error| error.into_error())?;
        file.as_file().sync_all()?;
        file.persist_noclobber(&self.path).with_context(|| self.path.display().to_string())?;
        Ok(())
    }
}

impl Out {
    pub(super) fn put_chunk(&mut self, chunk: Chunk, form: Bytes) -> anyhow::Result<()> {
        match self {
            Self::Nothing => Ok(()),
            Self::Backup(file) => Ok(file.writer.put_chunk(chunk, form)?),
            Self::Folder(folder) => folder.put_chunk(&chunk, &form),
        }
    }

    /// All of it is there.
    pub(super) fn end(self) -> anyhow::Result<()> {
        match self {
            Self::Nothing => Ok(()),
            Self::Folder(folder) => folder.end(),
            Self::Backup(file) => file.end(),
        }
    }
}

/// Where a file or folder is, or will be.
pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
