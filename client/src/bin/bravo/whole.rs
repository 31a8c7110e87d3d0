//! Files that take their names when they are whole: what was there stays if a command breaks off.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tokio::fs::File;

/// Links that are followed in a row, as by Linux.
const LINKS_MAX: usize = 40;

/// A file that is being written.
pub(crate) struct Whole {
    path: PathBuf,
    /// None: it is written directly, as a pipe, a device or an open descriptor is.
    part: Option<NamedTempFile>,
    /// A link led to the path.
    is_link: bool,
}

impl Whole {
    /// Begins one; a new file may be used as `mode` says, and an old one as before. A link stays one.
    pub(crate) async fn create(path: &Path, mode: u32) -> io::Result<(Self, File)> {
        let Some(target) = replaceable(path)? else { return Self::direct(path).await };
        let is_link = target != path;
        let part = tempfile::Builder::new().permissions(Permissions::from_mode(mode)).tempfile_in(folder_of(&target));
        let part = match part {
            // A link may lead to a writable file in a folder that is not.
            Err(error) if is_link && forbids_replacing(&error) => return Self::direct(path).await,
            part => part?,
        };
        if let Ok(there) = fs::metadata(&target) {
            if is_link {
                // Best effort: only root may give a file away, and others only to their own groups.
                let _ = fchown(&part, None, Some(there.gid()));
                let _ = fchown(&part, Some(there.uid()), None);
            }
            // Who may read the file is not for a new version of it to say.
            part.as_file().set_permissions(there.permissions())?;
        }
        let file = File::from_std(part.reopen()?);
        Ok((Self { path: target, part: Some(part), is_link }, file))
    }

    /// Gives it its name, once it is on the disk.
    pub(crate) fn keep(self) -> io::Result<()> {
        let Some(part) = self.part else { return Ok(()) };
        part.as_file().sync_all()?;
        match part.persist(&self.path) {
            // A file that is mounted into a container can only be overwritten, as can another user's in a sticky folder.
            Err(failed)
                if failed.error.kind() == ErrorKind::ResourceBusy
                    || (self.is_link && forbids_replacing(&failed.error)) =>
            {
                let mut file = fs::File::create(&self.path)?;
                io::copy(&mut failed.file.reopen()?, &mut file)?;
                file.sync_all()
            }
            renamed => renamed.map(drop).map_err(|failed| failed.error),
        }
    }

    async fn direct(path: &Path) -> io::Result<(Self, File)> {
        Ok((Self { path: path.to_owned(), part: None, is_link: false }, File::create(path).await?))
    }
}

/// The regular or absent file that a path leads to; none if it leads to anything else.
fn replaceable(path: &Path) -> io::Result<Option<PathBuf>> {
    match fs::metadata(path) {
        Ok(there) if !there.is_file() => return Ok(None),
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut path = path.to_owned();
    for _ in 0..=LINKS_MAX {
        let folder = folder_of(&path);
        // These name open descriptors, whose holders would never see a file that took the old one's name.
        if folder.canonicalize().is_ok_and(|folder| folder.starts_with("/proc") || folder == Path::new("/dev/fd")) {
            return Ok(None);
        }
        if !path.is_symlink() {
            return Ok(Some(path));
        }
        path = folder.join(fs::read_link(&path)?);
    }
    Err(rustix::io::Errno::LOOP.into())
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn forbids_replacing(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;

    use tokio::io::AsyncWriteExt;

    use super::*;

    async fn write(path: &Path) {
        let (whole, mut file) = Whole::create(path, 0o600).await.unwrap();
        file.write_all(b"new").await.unwrap();
        file.flush().await.unwrap();
        whole.keep().unwrap();
    }

    #[tokio::test]
    async fn a_link_stays_one_and_an_old_file_stays_until_the_new_one_is_whole() {
        let folder = tempfile::tempdir().unwrap();
        let (file, link) = (folder.path().join("file"), folder.path().join("link"));
        fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        drop(Whole::create(&file, 0o600).await.unwrap());
        assert_eq!(fs::read(&file).unwrap(), b"old");
        write(&link).await;
        assert!(link.is_symlink() && fs::read(&file).unwrap() == b"new");
        write(&folder.path().join("first")).await;
        assert_eq!(fs::metadata(folder.path().join("first")).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[tokio::test]
    async fn the_target_of_links_is_untouched_until_the_new_file_is_whole() {
        let folder = tempfile::tempdir().unwrap();
        let [file, near, far] = ["file", "near", "far"].map(|name| folder.path().join(name));
        std::os::unix::fs::symlink("file", &near).unwrap();
        std::os::unix::fs::symlink("near", &far).unwrap();
        write(&far).await;
        drop(Whole::create(&far, 0o600).await.unwrap());
        let mode = fs::metadata(&file).unwrap().permissions().mode() & 0o777;
        assert_eq!((fs::read_to_string(&file).unwrap().as_str(), mode), ("new", 0o600));
        assert!(near.is_symlink() && far.is_symlink());
    }

    #[tokio::test]
    async fn a_descriptor_of_a_file_is_written_directly() {
        let folder = tempfile::tempdir().unwrap();
        let (file, link) = (fs::File::create(folder.path().join("file")).unwrap(), folder.path().join("link"));
        std::os::unix::fs::symlink(format!("/dev/fd/{}", file.as_raw_fd()), &link).unwrap();
        write(&link).await;
        assert_eq!(file.metadata().unwrap().len(), 3);
    }
}
