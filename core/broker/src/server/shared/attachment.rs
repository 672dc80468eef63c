//! A process's use of one shared directory, which all its handles have in common. It routes client
//! connections to the owner, and a standby thread holds an election when that owner ends.

use super::election::{Election, Outcome, RETRY_INTERVAL, Role};
use crate::config::Config;
use crate::server::broker::ownership::Greeting;
use crate::server::broker::{InstallExtension, Instance, Owner, close_if_removed, seed};
use crate::storage::guarded_disk::removed_message;
use crate::storage::identity::{backup, data_format};
use crate::storage::log_dirs::open_error;
use crate::storage::process_files::Presence;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;
use wellhead_base::env::SystemClock;
use wellhead_base::lock::Mutex;
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{LogError, real_disk};
use wellhead_net::attach::{self, Route};
use wellhead_net::connection::gateway::Connecting;
use wellhead_net::task::Task;
use wellhead_net::{Address, ConnectOptions, Connection, NetError, in_process};

/// Failed elections are retried with exponential backoff, up to this interval.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Failures, about a second's worth, that are expected while a killed owner's ports close.
const TRANSIENT_FAILURES_MAX: u32 = 6;

type Properties = BTreeMap<String, String>;
/// A path's current attachment. Locked while a handle opens or closes.
type Slot = Mutex<Weak<Attachment>>;

pub(super) struct Attachment {
    election: Election,
    slot: Arc<Slot>,
    events: mpsc::Sender<Event>,
    state: Mutex<State>,
}

struct State {
    handles: usize,
    /// Those of all handles.
    properties: Properties,
    /// The latest one, which may be this process.
    owner: Owner,
    /// False for good once the owner was a server, which must be able to restart.
    may_take_over: bool,
    link: Link,
    presence: Option<Presence>,
    standby: Option<JoinHandle<()>>,
}

/// How clients reach the broker.
enum Link {
    Owning(Arc<Instance>),
    Attached(Connection),
    /// Connection attempts wait, so that clients report no errors in a takeover.
    Electing,
    Failed(Error),
}

enum Event {
    OwnerEnded,
    Closing,
}

impl Attachment {
    /// Adds a handle, which [`Self::release`] removes.
    pub fn acquire(
        dir: &Path,
        properties: &[(String, String)],
        install: InstallExtension,
    ) -> Result<Arc<Self>> {
        if dir.as_os_str().is_empty() {
            return Err(Error::invalid_arg("the path of the data directory is empty"));
        }
        let mut config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        let dir = config.resolve_dirs(dir);
        // Only an existing path has a reliable canonical form.
        real_disk().create_dir_all(&dir).map_err(|e| directory_error("making", &dir, e))?;
        let election = Election::new(&dir, install)?;
        let properties = config.portable_properties(&dir, &election.name);
        let log_dirs = config.log_dirs.iter_mut().chain(&mut config.metadata_log_dir);
        log_dirs.filter(|path| **path == dir).for_each(|path| path.clone_from(&election.dir));
        let slot = slot(&election.name);
        let mut current = slot.lock();
        let attachment = match current.upgrade() {
            Some(attachment) if !attachment.is_removed() => attachment,
            removed => {
                // The broker has logged why it cannot close cleanly.
                let _ = removed.map(|attachment| attachment.close());
                Self::open(election, config, &properties, slot.clone())?
            }
        };
        *current = Arc::downgrade(&attachment);
        attachment.add_handle(properties);
        Ok(attachment)
    }

    pub fn release(&self) -> Result<()> {
        let _slot = self.slot.lock();
        let mut state = self.state.lock();
        state.handles -= 1;
        let is_last = state.handles == 0;
        drop(state);
        if is_last { self.close() } else { Ok(()) }
    }

    pub fn address(&self) -> Address {
        self.election.address()
    }

    pub fn last_owner(&self) -> Owner {
        self.state.lock().owner.clone()
    }

    pub fn owner_pid(&self) -> Option<u32> {
        let state = self.state.lock();
        match &state.link {
            Link::Attached(watch) if watch.is_closed() => None,
            Link::Owning(_) | Link::Attached(_) => Some(state.owner.record.pid),
            Link::Electing | Link::Failed(_) => None,
        }
    }

    /// Also true once it is closed.
    pub fn is_removed(&self) -> bool {
        let state = self.state.lock();
        state.presence.as_ref().is_none_or(Presence::is_removed)
            || matches!(&state.link, Link::Owning(broker) if broker.is_directory_removed())
    }

    fn open(
        election: Election,
        config: Config,
        properties: &Properties,
        slot: Arc<Slot>,
    ) -> Result<Arc<Self>> {
        close_if_removed(&election.name);
        let presence = announce(&election.dir)?;
        election.check_user(presence.user())?;
        // Reading the properties again would repeat their warnings.
        let first = Cell::new(Some(config));
        let config = || first.take().map_or_else(|| Config::read(properties), Ok);
        let role = election.run(&config, &SystemClock::default())?;
        let (events, received) = mpsc::channel();
        let state = Mutex::new(State {
            handles: 0,
            properties: properties.clone(),
            owner: role.owner(),
            may_take_over: true,
            link: Link::Electing,
            presence: Some(presence),
            standby: None,
        });
        let this = Arc::new(Self { election, slot, events, state });
        if !this.assume(role) {
            let standby = this.clone();
            let thread = std::thread::Builder::new().name("wellhead-standby".into());
            let thread = thread.spawn(move || standby.stand_by(&received));
            let failed = |e| Error::new(Code::FAIL, format!("cannot start a thread: {e}"));
            this.state.lock().standby = Some(thread.map_err(failed)?);
        }
        attach::add_route(&this.election.name, Arc::<Self>::downgrade(&this));
        Ok(this)
    }

    fn add_handle(&self, properties: Properties) {
        let mut state = self.state.lock();
        if let Err(e) = state.owner.remember_attached(&self.election.dir, &properties) {
            tracing::warn!("the directory cannot remember these properties: {}", e.message());
        }

        let mut in_effect = state.owner.greeting.inherited.clone();
        in_effect.extend(state.owner.greeting.properties.clone());
        in_effect.extend(state.owner.lend_credentials(&properties).unwrap_or_default());
        let differs = |(name, value): &(&String, &String)| match in_effect.get(*name) {
            // Any port satisfies a listener on port 0.
            Some(current) => current != *value && !value.ends_with(":0"),
            None => !value.is_empty(),
        };
        let ignored: Vec<&str> = properties.iter().filter(differs).map(|(k, _)| &**k).collect();
        if !ignored.is_empty() {
            tracing::warn!(
                "{} already runs the broker of {}, with other values of {}. To apply yours, close \
                 the directory everywhere and open it again",
                state.owner.record,
                self.election.name,
                ignored.join(", ")
            );
        }
        state.handles += 1;
        state.properties.extend(properties);
    }

    fn close(&self) -> Result<()> {
        let _ = self.events.send(Event::Closing);
        let standby = self.state.lock().standby.take();
        let _ = standby.map(JoinHandle::join);
        let closed = Link::Failed(NetError::NoSuchBroker(self.election.name.clone()).into());
        let mut state = self.state.lock();
        state.presence = None;
        let link = std::mem::replace(&mut state.link, closed);
        drop(state);
        if let Link::Owning(broker) = link { broker.close() } else { Ok(()) }
    }

    /// Returns whether this process is the owner, which it then remains.
    fn assume(&self, role: Role) -> bool {
        let mut state = self.state.lock();
        state.owner = role.owner();
        // The first handle lends its credentials when it is added.
        if state.handles > 0 {
            state.owner.lend_credentials(&state.properties);
        }
        state.may_take_over &= state.owner.record.allows_takeover;
        state.link = match role {
            Role::Owner(broker) => Link::Owning(broker),
            Role::Attached(_, watch) => {
                let (ended, events) = (watch.ended(), self.events.clone());
                Task::spawn_on(&self.election.runtime, async move {
                    ended.await;
                    let _ = events.send(Event::OwnerEnded);
                });
                Link::Attached(watch)
            }
        };
        matches!(state.link, Link::Owning(_))
    }

    fn stand_by(&self, events: &mpsc::Receiver<Event>) {
        while let Ok(Event::OwnerEnded) = events.recv() {
            self.state.lock().link = Link::Electing;
            if self.elect(events).is_none_or(|role| self.assume(role)) {
                return;
            }
        }
    }

    /// None if the attachment closes first.
    fn elect(&self, events: &mpsc::Receiver<Event>) -> Option<Role> {
        let (mut failures, mut waited) = (0u32, Duration::ZERO);
        loop {
            let backoff = match self.attempt(failures <= TRANSIENT_FAILURES_MAX) {
                Ok(Outcome::Settled(role)) => return Some(role),
                Ok(Outcome::Pending { reason, wait_ms }) => {
                    if waited.as_millis() as i64 > wait_ms {
                        self.fail(reason);
                    }
                    waited / 8
                }
                Err(e) => {
                    failures = failures.saturating_add(1);
                    if failures > TRANSIENT_FAILURES_MAX {
                        self.fail(e);
                    }
                    waited
                }
            };
            let backoff = backoff.clamp(RETRY_INTERVAL, RETRY_INTERVAL_MAX);
            if events.recv_timeout(backoff).is_ok() {
                return None;
            }
            waited += backoff;
        }
    }

    fn fail(&self, e: Error) {
        let previous = std::mem::replace(&mut self.state.lock().link, Link::Failed(e.clone()));
        if !matches!(previous, Link::Failed(known) if known.message() == e.message()) {
            tracing::warn!("{}", e.message());
        }
    }

    /// Unless `needs_listeners` is set, a broker that cannot start with them starts without.
    fn attempt(&self, needs_listeners: bool) -> Result<Outcome> {
        let election = &self.election;
        if self.is_removed() {
            return Err(Error::new(Code::FS, removed_message(&election.dir)));
        }
        if let Some(outcome) = election.attach()? {
            return Ok(outcome);
        }
        let state = self.state.lock();
        let (previous, may_take_over) = (state.owner.greeting.clone(), state.may_take_over);
        let mut properties = inherit(&previous, &state.properties);
        drop(state);
        if !may_take_over || is_cluster_node(&election.dir) {
            return Err(election.conflict(
                "its server has stopped. Restart that, or close the directory and open it again",
            ));
        }
        let mut outcome = election.start_broker(&|| Config::read(&properties));
        let mut listener_error = None;
        if outcome.is_err() && !needs_listeners {
            properties.retain(|name, _| !previous.successor_listeners.contains_key(name));
            listener_error = outcome.err();
            outcome = election.start_broker(&|| Config::read(&properties));
        }
        if let Ok(Outcome::Settled(role)) = &outcome {
            log_takeover(&election.name, &previous, &role.owner().greeting, listener_error);
        }
        outcome
    }
}

impl Route for Attachment {
    fn connect(self: Arc<Self>, options: ConnectOptions) -> Connecting {
        Box::pin(async move {
            loop {
                if let Some(connection) = self.election.connect_in_process() {
                    return Ok(connection);
                }
                let socket = self.state.lock().socket()?;
                if let Some(socket) = socket {
                    match attach::connect(&socket, &options, self.address().to_string()).await {
                        Ok((connection, _)) => return Ok(connection),
                        Err(e) => tracing::debug!("cannot connect to the owner: {e}"),
                    }
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        })
    }
}

impl State {
    /// None unless another process is known to be the owner.
    fn socket(&self) -> Result<Option<PathBuf>, NetError> {
        match &self.link {
            Link::Attached(_) => Ok(self.owner.record.socket.clone().ok()),
            Link::Owning(_) | Link::Electing => Ok(None),
            Link::Failed(e) => {
                Err(NetError::Io { kind: ErrorKind::NotConnected, reason: e.message().to_owned() })
            }
        }
    }
}

fn slot(name: &str) -> Arc<Slot> {
    static SLOTS: PerProcess<Mutex<BTreeMap<String, Arc<Slot>>>> = PerProcess::new();
    let mut slots = SLOTS.get_or_init(Mutex::default).lock();
    slots.retain(|_, slot| Arc::strong_count(slot) > 1);
    slots.entry(name.to_owned()).or_default().clone()
}

fn announce(dir: &Path) -> Result<Presence> {
    let (process, nonce) = (in_process::init_host_process(seed()?), seed()?);
    Presence::announce(dir, process, nonce).map_err(|e| directory_error("writing to", dir, e))
}

fn directory_error(what: &str, dir: &Path, e: std::io::Error) -> Error {
    open_error(dir, &LogError::Io { what: what.into(), path: dir.to_owned(), source: Arc::new(e) })
}

/// A successor's properties. They include what the directory does not remember, such as secrets.
fn inherit(previous: &Greeting, own: &Properties) -> Properties {
    let listeners = &previous.successor_listeners;
    let mut properties = previous.properties.clone();
    properties.retain(|name, _| !listeners.contains_key(name));
    properties.extend(own.clone());
    properties.extend(listeners.clone().into_iter().filter(|(_, text)| !text.is_empty()));
    properties
}

/// A standalone owner becomes a member when another node joins it.
fn is_cluster_node(dir: &Path) -> bool {
    let meta = backup::meta_properties(&*real_disk(), dir);
    meta.is_ok_and(|meta| data_format(dir, &meta).is_ok_and(|format| format.member))
}

fn log_takeover(dir: &str, previous: &Greeting, own: &Greeting, listener_error: Option<Error>) {
    tracing::info!("this process has taken over {dir}");
    if let Some(e) = listener_error {
        tracing::warn!("{dir} was taken over without its listeners: {}", e.message());
    }
    if previous.runs_stored_queries && !own.runs_stored_queries {
        tracing::warn!(
            "any stored queries of {dir} pause while this process owns it, because it was built \
             without the feature `pipelines`"
        );
    }
}
