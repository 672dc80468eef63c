//! Removing the folders of deleted partitions, at once or on a thread that runs while there are
//! some.
//!
//! Invariant: nothing is removed once somebody else may have the directory.

use crate::config::CommitMode;
use crate::naming::is_partition_file;
use crate::store::Store;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::Disk;
use wellhead_base::lock::{Condvar, Mutex};

pub(crate) struct Trash {
    store: Arc<Store>,
    queue: Mutex<DeletionQueue>,
    /// Nobody is emptying it any more.
    done: Condvar,
}

/// Folders of deleted partitions that are still to be removed.
#[derive(Default)]
struct DeletionQueue {
    folders: VecDeque<PathBuf>,
    /// A thread is removing them.
    running: bool,
}

impl Trash {
    pub(crate) fn new(store: Arc<Store>) -> Self {
        Self { store, queue: Mutex::default(), done: Condvar::new() }
    }

    /// Removes the folder of a deleted partition. What cannot be removed now is tried by the next
    /// open.
    pub(crate) fn remove_folder(&self, folder: &Path) {
        if let Err(e) = remove_partition(&*self.store.disk, folder)
            && e.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!("{} stays until the next start: {e}", folder.display());
        }
    }

    /// Has the folders removed soon.
    pub(crate) fn schedule(self: &Arc<Self>, folders: Vec<PathBuf>) {
        if self.store.options.commit == CommitMode::Manual {
            return folders.iter().for_each(|folder| self.remove_folder(folder));
        }
        let mut queue = self.queue.lock();
        queue.folders.extend(folders);
        if queue.running || queue.folders.is_empty() {
            return;
        }
        let this = self.clone();
        let thread = std::thread::Builder::new().name("wellhead-remove".into());
        queue.running = thread.spawn(move || this.empty()).is_ok();
        if !queue.running {
            // No thread to be had: the next deletion tries again, or the next open.
            tracing::warn!(
                folders = queue.folders.len(),
                "files of deleted topics stay for now: no thread can be started"
            );
        }
    }

    fn empty(&self) {
        loop {
            let mut queue = self.queue.lock();
            // The lock of the directory is given up after this; the next open removes what is left.
            let next = if self.store.is_closed() { None } else { queue.folders.pop_front() };
            let Some(folder) = next else {
                queue.running = false;
                self.done.notify_all();
                return;
            };
            drop(queue);
            self.remove_folder(&folder);
        }
    }

    /// After the store is closed: waits until the thread has ended.
    pub(crate) fn wait(&self) {
        let mut queue = self.queue.lock();
        while queue.running {
            self.done.wait(&mut queue);
        }
    }
}

/// Removes a partition's folder. Behind a link it removes what is a partition's, and leaves what
/// else lies there.
fn remove_partition(disk: &dyn Disk, folder: &Path) -> io::Result<()> {
    if disk.is_link(folder) {
        for (name, is_dir) in disk.read_dir(folder).unwrap_or_default() {
            if !is_dir && name.to_str().is_some_and(is_partition_file) {
                disk.remove_file(&folder.join(name))?;
            }
        }
    }
    disk.remove_dir_all(folder)
}
