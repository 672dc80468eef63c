//! Deletes the directories of removed partitions, inline or on an on-demand thread.
//!
//! Nothing is deleted after the data directory is unlocked.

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
    /// Signalled when the thread exits.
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
            tracing::warn!("cannot delete {}; the next start retries: {e}", folder.display());
        }
    }

    /// Queues the directories for background deletion.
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
            // The next deletion or open retries.
            tracing::warn!(
                folders = queue.folders.len(),
                "cannot start a thread to remove the files of deleted topics; they remain for now"
            );
        }
    }

    fn empty(&self) {
        loop {
            let mut queue = self.queue.lock();
            // The directory is about to be unlocked; the next open deletes the rest.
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

/// Deletes a partition directory. In a link's target, deletes only the partition's files.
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
