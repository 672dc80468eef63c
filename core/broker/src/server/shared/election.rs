//! Finds a directory's owner, or makes this process the owner. The directory's `flock` decides, so
//! a stopped or slow owner is never replaced. Everything here blocks.
//!
//! A lease could replace a suspended owner, but nothing could fence its open files.
//!
//! 1. A process reads `broker.process`. If that file is locked, it connects to the socket named
//!    there.
//! 2. Otherwise it locks the directory itself, so that candidates take turns, and starts a broker.
//! 3. An attached process keeps one idle connection. When that closes, it returns to step 1.
//!
//! A process that was ever attached to `wellhead serve` skips step 2.

use crate::cluster::join::block_on;
use crate::config::Config;
use crate::server::broker::ownership::SOCKET_DIR_VARIABLE;
use crate::server::broker::{
    BrokerKind, InstallExtension, Instance, Owner, canonical, local_owner,
};
use crate::storage::process_files::{FileLock, OwnerRecord};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use wellhead_base::env::Clock;
use wellhead_base::{Code, Error, Result};
use wellhead_log::real_disk;
use wellhead_net::{Address, ConnectOptions, Connection, NetError, attach, in_process, runtime};

pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(10);
const GREETING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an open waits for an owner that is starting, closing or stopped.
const OWNER_WAIT_MS: i64 = 30_000;
/// The same for a lock without a record, which is how release 0.3.0 holds a directory.
const UNKNOWN_OWNER_WAIT_MS: i64 = 5_000;

/// This process's part in a directory.
pub(super) enum Role {
    Owner(Arc<Instance>),
    /// The connection carries no requests. It closes when the owner ends.
    Attached(Box<Owner>, Connection),
}

impl Role {
    pub fn owner(&self) -> Owner {
        match self {
            Role::Owner(broker) => broker.owner(),
            Role::Attached(owner, _) => Owner::clone(owner),
        }
    }
}

/// The result of one attempt.
pub(super) enum Outcome {
    Settled(Role),
    /// Worth retrying for `wait_ms`.
    Pending {
        reason: Error,
        wait_ms: i64,
    },
}

pub(super) struct Election {
    /// The canonical path.
    pub dir: PathBuf,
    /// The name in `embedded:` addresses.
    pub name: String,
    pub runtime: Handle,
    install: InstallExtension,
}

impl Election {
    pub fn new(dir: &Path, install: InstallExtension) -> Result<Self> {
        let dir = canonical(dir);
        Ok(Self { name: dir.to_string_lossy().into_owned(), dir, runtime: runtime()?, install })
    }

    /// Permissions stop other users, but root would leave files that the directory's user cannot
    /// open. `own_user` owns the files that this process creates there, which a mount may decide.
    pub fn check_user(&self, own_user: Option<u32>) -> Result<()> {
        match OwnerRecord::last_user(&self.dir) {
            Some(user @ 1..) if own_user == Some(0) => Err(self.conflict(&format!(
                "it belongs to user {user}, who could not open the files that root creates. Run \
                 this as that user (sudo -u '#{user}'), or give the directory to root (chown -R)"
            ))),
            _ => Ok(()),
        }
    }

    /// Attaches or starts a broker, with retries until a timeout.
    pub fn run(&self, config: &dyn Fn() -> Result<Config>, clock: &dyn Clock) -> Result<Role> {
        let start_ms = clock.mono_ms();
        let mut wait_max_ms = 0;
        loop {
            let (reason, wait_ms) = match self.attempt(config)? {
                Outcome::Settled(role) => return Ok(role),
                Outcome::Pending { reason, wait_ms } => (reason, wait_ms),
            };
            wait_max_ms = wait_ms.max(wait_max_ms);
            if clock.mono_ms() - start_ms >= wait_max_ms {
                return Err(reason);
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    fn attempt(&self, config: &dyn Fn() -> Result<Config>) -> Result<Outcome> {
        self.attach()?.map_or_else(|| self.start_broker(config), Ok)
    }

    /// None if no process is known to own the directory. It takes none of a broker's locks.
    pub fn attach(&self) -> Result<Option<Outcome>> {
        let attached =
            |owner, watch| Some(Outcome::Settled(Role::Attached(Box::new(owner), watch)));
        if let Some(owner) = local_owner(&self.name)
            && let Some(watch) = self.connect_in_process()
        {
            return Ok(attached(owner, watch));
        }
        let Some(record) = OwnerRecord::current(&self.dir) else { return Ok(None) };
        let conflict = |why: &str| self.conflict(&format!("{record} has it open, and {why}"));
        let socket = record.socket.clone().map_err(|refusal| conflict(&refusal))?;
        let why = match self.greet(socket.clone())? {
            Ok((watch, greeting)) => {
                let greeting = serde_json::from_slice(&greeting)
                    .map_err(|e| conflict(&format!("its greeting is invalid: {e}")))?;
                return Ok(attached(Owner { record, greeting }, watch));
            }
            Err(NetError::Io { kind: ErrorKind::PermissionDenied, reason }) => {
                return Err(conflict(&format!("only its own user can attach: {reason}")));
            }
            Err(NetError::Io { kind: ErrorKind::NotFound, .. }) => format!(
                "its socket {} is missing. Containers need a common {SOCKET_DIR_VARIABLE}",
                socket.display()
            ),
            Err(e) => format!("does not respond ({e}). Resume or end that process"),
        };
        Ok(Some(Outcome::Pending { reason: conflict(&why), wait_ms: OWNER_WAIT_MS }))
    }

    pub fn address(&self) -> Address {
        Address::Embedded(self.name.clone())
    }

    pub fn connect_in_process(&self) -> Option<Connection> {
        let end = in_process::connect(&self.name).ok()?;
        let _context = self.runtime.enter();
        Some(Connection::in_process(end, &self.address().to_string()))
    }

    pub fn conflict(&self, why: &str) -> Error {
        Error::new(Code::CONFLICT, format!("cannot share the data directory {}: {why}", self.name))
    }

    fn greet(&self, socket: PathBuf) -> Result<Result<(Connection, Vec<u8>), NetError>> {
        let peer = self.address().to_string();
        block_on(&self.runtime, async move {
            let options = ConnectOptions::default();
            let connecting = attach::connect(&socket, &options, peer);
            let connected = tokio::time::timeout(GREETING_TIMEOUT, connecting).await;
            Ok(connected.unwrap_or(Err(NetError::Timeout)))
        })
    }

    pub fn start_broker(&self, config: &dyn Fn() -> Result<Config>) -> Result<Outcome> {
        let pending = |why, wait_ms| Ok(Outcome::Pending { reason: self.conflict(why), wait_ms });
        // Candidates take turns: a broker reads files and tries ports before it takes `.lock`.
        let turn = File::open(&self.dir).and_then(FileLock::acquire);
        if turn.as_ref().is_err_and(|e| e.kind() == ErrorKind::WouldBlock) {
            return pending("another process is still opening it", OWNER_WAIT_MS);
        }
        if !is_locked(&self.dir) {
            match Instance::open(&self.dir, config()?, self.install, BrokerKind::Embedded) {
                // An exclusive open waits for no turn.
                Err(_) if is_locked(&self.dir) => {}
                opened => return Ok(Outcome::Settled(Role::Owner(opened?))),
            }
        }
        let why = "it is in use by another broker, which is still starting or is of release 0.3.0 \
                   or earlier. Close or upgrade that one";
        pending(why, UNKNOWN_OWNER_WAIT_MS)
    }
}

fn is_locked(dir: &Path) -> bool {
    let lock = dir.join(".lock");
    lock.exists() && real_disk().lock(&lock).is_err_and(|e| e.kind() == ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicI64, Ordering};

    /// Each reading is ten seconds later.
    #[derive(Debug, Default)]
    struct FastClock(AtomicI64);

    impl Clock for FastClock {
        fn wall_ms(&self) -> i64 {
            0
        }
        fn mono_ms(&self) -> i64 {
            self.0.fetch_add(10_000, Ordering::Relaxed)
        }
    }

    #[test]
    fn an_unreachable_owner_is_explained_and_never_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let election = Election::new(dir.path(), |_| Ok(())).unwrap();
        let expect = |part: &str| {
            let e = election.run(&|| panic!("a takeover"), &FastClock::default()).err().unwrap();
            assert!(e.code == Code::CONFLICT && e.message().contains(part), "{e}");
        };
        let _lock = real_disk().lock(&dir.path().join(".lock")).unwrap();
        let record = OwnerRecord {
            pid: 7,
            program: "web".into(),
            process: 1,
            socket: Ok(dir.path().join("s")),
            allows_takeover: true,
            stores_settings: true,
        };
        let published = record.publish(dir.path()).unwrap();
        expect("process 7 (web) has it open, and its socket");
        drop(published);
        expect("release 0.3.0");
    }
}
