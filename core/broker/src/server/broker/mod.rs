//! The embeddable broker (Kafka's `BrokerServer`): opens a node, binds its listeners, and shuts it
//! down gracefully.

mod credentials;
mod exposure;
pub(super) mod ownership;
mod settings;

use crate::authentication::owner::{self, Access};
use crate::cluster::certificate::{self, Ca, Certificate};
use crate::cluster::join::{self, block_on};
use crate::cluster::rotation;
use crate::config::Config;
use crate::extension::{self, Extension};
use crate::inter_broker::address_file;
use crate::inter_broker::handshake::NodeCredentials;
use crate::network::dial::TcpDialer;
use crate::network::listeners::bind::{listen, listen_error};
use crate::network::listeners::{AdvertisedEndpoint, reachable};
use crate::node::{Node, NodeService};
use crate::server::admin;
use crate::server::lifecycle::Env;
use crate::server::maintenance::Maintenance;
use crate::server::registry;
use crate::storage::guarded_disk::GuardedDisk;
use crate::storage::log_dirs::LogDirPaths;
use crate::storage::process_files::OwnerRecord;
use crate::task::blocking::Blocking;
use crate::tier::TierEnv;
use credentials::PendingBucket;
use ownership::{Greeting, Ownership};
use parking_lot::Mutex;
use settings::SettingsChange;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use wellhead_base::env::{Clock, Rng, SystemClock};
use wellhead_base::process::{ForkGeneration, PerProcess};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{CommitMode, LogError, open_files_limit, real_disk};
use wellhead_net::task::Task;
use wellhead_net::{Server, ServerOptions, check_not_forked, in_process, runtime};
use wellhead_tier::Limits;

/// How long `open` waits for a new member to be unfenced.
const JOIN_WAIT: Duration = Duration::from_secs(10);
/// How long `close` waits for requests in flight.
const CLOSE_GRACE: Duration = Duration::from_secs(5);
/// The same after a disk failure, when most of them cannot finish.
const FAILED_GRACE: Duration = Duration::from_millis(500);

/// A broker without an extension.
pub type Broker = ExtendedBroker<()>;

/// A running broker that hosts the extension `E`. Dropping it closes it.
pub struct ExtendedBroker<E: Extension> {
    inner: Arc<Instance>,
    extension: PhantomData<fn() -> E>,
}

pub(super) type InstallExtension = fn(&Arc<Node>) -> Result<()>;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerKind {
    Embedded,
    /// Attached processes wait for its restart instead of taking over.
    Server,
}

/// A running broker, as the processes that share its directory know it.
#[derive(Clone)]
pub(super) struct Owner {
    pub record: OwnerRecord,
    pub greeting: Greeting,
}

/// Not generic, so that startup and shutdown are compiled in this crate instead of in every caller.
pub(super) struct Instance {
    node: Arc<Node>,
    name: String,
    listening: Vec<SocketAddr>,
    admin: Option<SocketAddr>,
    owner: Owner,
    dir: PathBuf,
    disk: Arc<GuardedDisk>,

    running: Arc<Mutex<Option<Running>>>,
    /// Set once the broker has shut down after a fatal error.
    failed: watch::Receiver<Option<Error>>,
    born: ForkGeneration,
}

/// The addresses and servers of a node whose listeners are bound.
struct BoundListeners {
    name: String,
    listening: Vec<SocketAddr>,
    admin: Option<SocketAddr>,
    controller_server: Option<Server>,
}

/// The servers and background tasks.
struct Running {
    server: Server,
    controller_server: Option<Server>,
    /// Each owns the port of a listener that is not Kafka's.
    listeners: Vec<Task<()>>,
    tasks: Vec<Task<()>>,
    /// Reports metadata changes to the extension, if there is one.
    notifier: Option<Task<()>>,
    ownership: Ownership,
    maintenance: Option<Maintenance>,
}

impl Running {
    async fn shut_down(self, node: &Arc<Node>, grace: Duration) -> Result<(), LogError> {
        if let Some(notifier) = self.notifier {
            extension::stop(node, notifier).await;
        }
        if let Some(maintenance) = self.maintenance {
            maintenance.finish().await;
        }
        super::background::eraser::finish(node).await;
        node.hand_over().await;
        node.begin_stop();
        if let Some(server) = &self.controller_server {
            server.stop(Duration::ZERO).await;
        }
        self.server.stop(grace).await;
        let closed = node.close(self.listeners.iter().chain(&self.tasks)).await;

        // An aborted task keeps its port until the runtime drops it.
        for listener in self.listeners {
            let _ = listener.await;
        }
        closed
    }
}

/// Closes the listeners after a fatal error: other nodes detect the failure by refused connections.
async fn shut_down_on_failure(
    node: Weak<Node>,
    running: Weak<Mutex<Option<Running>>>,
    sender: watch::Sender<Option<Error>>,
) {
    let Some(mut failure) = node.upgrade().map(|n| n.failure()) else { return };
    // The node was dropped.
    if failure.wait_for(Option::is_some).await.is_err() {
        return;
    }
    let Some((node, running)) = node.upgrade().zip(running.upgrade().and_then(|r| r.lock().take()))
    else {
        return;
    };
    if let Err(e) = running.shut_down(&node, FAILED_GRACE).await {
        tracing::warn!("the data directories were not closed cleanly: {e}");
    }
    sender.send_replace(failure.borrow().clone());
}

impl<E: Extension> ExtendedBroker<E> {
    /// Starts a broker on `dir`, which is created if needed, with Kafka's broker properties. It
    /// serves `embedded:<dir>` in this process and the addresses in `listeners`. Blocks until it is
    /// ready, which takes milliseconds after a clean shutdown. Fails with `CONFLICT` if the
    /// directory is in use; [`crate::SharedBroker`] attaches instead.
    pub fn open(dir: &Path, properties: &[(String, String)]) -> Result<Self> {
        let config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        Self::open_with(dir, config, BrokerKind::Embedded)
    }

    /// Like [`Self::open`], for `wellhead serve`: no attached process takes the directory over.
    #[doc(hidden)]
    pub fn open_server(dir: &Path, properties: &[(String, String)]) -> Result<Self> {
        let config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        Self::open_with(dir, config, BrokerKind::Server)
    }

    /// Like [`Self::open`], with generic argument types.
    pub fn start<K: AsRef<str>, V: AsRef<str>>(
        dir: impl AsRef<Path>,
        properties: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Self::open_with(dir.as_ref(), Config::read(properties)?, BrokerKind::Embedded)
    }

    fn open_with(dir: &Path, config: Config, kind: BrokerKind) -> Result<Self> {
        let inner = Instance::open(dir, config, extension::install::<E>, kind)?;
        Ok(Self { inner, extension: PhantomData })
    }

    /// Checks the data directories without changing them. Returns the error that [`Self::open`]
    /// would return, or its warnings. A missing directory is fine; one that is in use is an error.
    pub fn inspect(dir: &Path, properties: &[(String, String)]) -> Result<Vec<String>> {
        let mut config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        exposure::check(&config)?;
        SettingsChange::prepare(dir, &mut config, BrokerKind::Server)?;
        join::adopt_node_id(dir, &mut config)?;
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        Node::inspect(dir, &config, &real_disk(), &clock, Rng::seeded(seed()?))
    }

    /// The token with which other nodes join the node in `dir`, which need not be running. It is
    /// created on first use, and grants full access to the cluster.
    pub fn cluster_token(dir: &Path) -> Result<String> {
        join::token(dir)
    }

    /// The token of a cluster that does not exist yet. Empty nodes that share it and a seed list
    /// (`wellhead.join`) form that cluster.
    pub fn new_cluster_token() -> Result<String> {
        join::new_token()
    }

    /// `HOST:PORT` of the first listener that the node in `dir` last advertised.
    pub fn last_address(dir: &Path) -> Option<String> {
        let AdvertisedEndpoint { host, port, .. } =
            address_file::read(&*real_disk(), dir).into_iter().next()?;
        let host = host.unwrap_or_else(|| "localhost".to_owned());
        Some(wellhead_net::Address::Tcp { host, port }.to_string())
    }

    /// The SASL user name and password (SCRAM or PLAIN) of the data directory's owner, who has full
    /// access to the node.
    pub fn owner_login(dir: &Path) -> Result<(String, String)> {
        owner::credentials(dir)
    }
    /// The client configuration for connecting to the node in `dir` as its owner. None if all its
    /// listeners are plaintext.
    pub fn owner_access(dir: &Path) -> Result<Option<Access>> {
        owner::access(dir, None)
    }
    /// [`Self::owner_access`] for the listener that advertises `port`.
    pub fn owner_access_at(dir: &Path, port: u16) -> Result<Option<Access>> {
        owner::access(dir, Some(port))
    }
    /// [`Self::owner_access`] for the node's schema registry; None unless `url` is its address.
    pub fn owner_registry_access(dir: &Path, url: &str) -> Result<Option<Access>> {
        owner::registry_access(dir, url)
    }
    /// The files of the certificate for `names` in `dir`, which is issued if necessary. A node that
    /// joins a cluster should use [`Self::cluster_certificate`].
    pub fn certificate(dir: &Path, names: &[String]) -> Result<Certificate> {
        if certificate::needs_ca(dir) {
            Ca::install(dir, None)?;
        }
        certificate::prepare(dir, names)
    }
    /// Like [`Self::certificate`], but signed by the cluster's CA. Both files are complete once the
    /// node has opened with `identity` as its `ssl.keystore.location`. It adds advertised hosts.
    pub fn cluster_certificate(dir: &Path, names: &[String]) -> Result<Certificate> {
        if let Some(name) = names.iter().find(|name| !wellhead_net::tls::is_valid_name(name)) {
            return Err(Error::invalid_arg(format!("\"{name}\" is not a host name or IP address")));
        }
        let machine = wellhead_sys::host_name();
        let own = [&machine, "localhost", "127.0.0.1", "::1"].map(String::from);
        certificate::prepare(dir, &[names, &own].concat())
    }
    /// Writes a new CA into `dir`, as a replacement for that of a cluster.
    pub fn new_cluster_ca(dir: &Path) -> Result<()> {
        let exists =
            || Error::invalid_arg(format!("{} has a CA: choose a new directory", dir.display()));
        Ca::install(dir, None)?.then_some(()).ok_or_else(exists)
    }
    /// Replaces the secret of the running cluster that the node in `dir` belongs to, on all nodes
    /// but those in `skip`. Returns the new token and the nodes that have it. Blocks.
    pub fn rotate_cluster_secret(dir: &Path, skip: &[i32]) -> Result<(String, Vec<i32>)> {
        rotate_secret(dir, skip)
    }
    /// Describes the listeners in these properties that other hosts can use without
    /// authentication, or that receive passwords unencrypted.
    pub fn listener_warnings(properties: &[(String, String)]) -> Result<Vec<String>> {
        let config = Config::read(properties.iter().map(|(k, v)| (k, v)))?;
        Ok([exposure::unauthenticated(&config), exposure::unencrypted(&config)].concat())
    }

    /// The value for a client's `bootstrap.servers`: the first TCP address, or else the embedded
    /// address.
    pub fn bootstrap_servers(&self) -> String {
        self.inner
            .listening
            .first()
            .map_or_else(|| self.embedded_address(), |a| reachable(*a).to_string())
    }
    /// The address for clients in this process, also when the broker listens on TCP.
    pub fn embedded_address(&self) -> String {
        wellhead_net::Address::Embedded(self.inner.name.clone()).to_string()
    }
    /// The bound TCP addresses.
    pub fn listen_addrs(&self) -> &[SocketAddr] {
        &self.inner.listening
    }
    /// The port that each listener advertises, in the order of `listeners`.
    pub fn advertised_ports(&self) -> Vec<u16> {
        self.inner.node.endpoints().iter().map(|endpoint| endpoint.port).collect()
    }
    /// The address of `/metrics`, `/healthz` and `/readyz`, if `wellhead.admin.listener` is set.
    pub fn admin_addr(&self) -> Option<SocketAddr> {
        self.inner.admin
    }
    /// The value for a client's `schema.registry.url`, if `registry.listeners` is set.
    pub fn registry_url(&self) -> Option<String> {
        self.inner.node.registry_url()
    }
    /// The base URL of HTTP ingest, if `wellhead.ingest.listeners` is set.
    pub fn ingest_url(&self) -> Option<String> {
        self.inner.owner.greeting.ingest_url.clone()
    }
    /// The URL for PostgreSQL's clients, if `wellhead.postgres.listeners` is set.
    pub fn postgres_url(&self) -> Option<String> {
        self.inner.owner.greeting.postgres_url.clone()
    }
    /// Whether the directory was deleted or replaced since it was opened. Writes then fail.
    pub fn is_directory_removed(&self) -> bool {
        self.inner.is_directory_removed()
    }
    /// The cluster's id, as clients see it.
    pub fn cluster_id(&self) -> String {
        self.inner.node.metadata.image().cluster_id().to_owned()
    }
    /// The fatal error that shut the broker down, if any. For example, a cluster member stops when
    /// its metadata disk fails, and its partitions fail over.
    pub fn failure(&self) -> Option<Error> {
        self.inner.failed.borrow().clone()
    }
    /// Calls `then` after a [`Self::failure`], unless the broker is closed first.
    pub fn when_failed(&self, then: impl FnOnce() + Send + 'static) {
        self.inner.when_failed(Box::new(then));
    }
    /// The broker's internal state.
    pub fn node(&self) -> &Arc<Node> {
        &self.inner.node
    }

    /// Shuts down gracefully: finishes requests in flight, syncs the logs and unlocks the
    /// directory. Blocks for seconds at most, and is idempotent. An error means an unclean
    /// shutdown: no acknowledged record is lost, and the next start recovers the logs.
    pub fn close(&self) -> Result<()> {
        self.inner.close()
    }
}

impl<E: Extension> std::fmt::Debug for ExtendedBroker<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Broker")
            .field("dir", &self.inner.name)
            .field("listening", &self.inner.listening)
            .finish_non_exhaustive()
    }
}

impl Instance {
    pub(super) fn open(
        dir: &Path,
        mut config: Config,
        install_extension: InstallExtension,
        kind: BrokerKind,
    ) -> Result<Arc<Self>> {
        exposure::check(&config)?;
        let dir = &config.resolve_dirs(dir);
        close_if_removed(&canonical(dir).to_string_lossy());
        check_ports_free(&config)?;
        let runtime = runtime()?;
        let settings = SettingsChange::prepare(dir, &mut config, kind)?;
        let pending_bucket = PendingBucket::of(&config);
        join::prepare(dir, &mut config, &runtime)?;

        let paths = LogDirPaths::new(dir, &config);
        let disk = GuardedDisk::new(real_disk(), &paths.all().map(|d| d.0).collect::<Vec<_>>());
        let process = in_process::init_host_process(seed()?);
        let env = Env {
            disk: disk.clone(),
            clock: Arc::new(SystemClock::default()),
            rng: Rng::seeded(seed()?),
            runtime: runtime.clone(),
            blocking: Blocking::Threads,
            commit: CommitMode::Thread,
            open_files: open_files_limit(),
            dial: Arc::new(TcpDialer),
            process: Some(process),
            tier: pending_bucket
                .clone()
                .map(|bucket| TierEnv { bucket, limits: Limits::default() }),
        };
        let node = Node::open(dir, config, env)?;
        disk.arm();
        node.dirs.all().iter().for_each(|d| warn_if_writable_by_others(&d.path));

        let server = Server::new(
            Arc::new(NodeService(node.clone())),
            server_options(&node.config),
            runtime.clone(),
        );
        node.start_probation();
        let mut listeners = Vec::new();
        let bound = prepare_to_serve(&node, dir, install_extension)
            .and_then(|()| bind_listeners(&node, dir, &server, &mut listeners));
        let BoundListeners { name, listening, admin, controller_server } = match bound {
            Ok(bound) => bound,
            Err(e) => {
                abandon_startup(&node, server, listeners);
                return Err(e);
            }
        };

        let settings = settings.commit(&node, dir);
        let ownership = Ownership::claim(&node, dir, process, kind);
        if let Some(bucket) = &pending_bucket {
            ownership.accept_credentials(bucket);
        }
        let greeting = Greeting::of(&node, dir, &listening);
        let owner = Owner { record: ownership.record.clone(), greeting };

        node.tier.open(dir);
        let mut tasks = node.start();
        tasks.push(Task::spawn_on(&runtime, super::attached::watch_survivors(node.clone())));
        // A server may start before its machine's clock is set, and lives long enough to wait.
        let resumes_work = kind == BrokerKind::Embedded && !node.member();
        let maintenance = resumes_work.then(|| Maintenance::start(&node, settings));
        let notifier = extension::notify_of_changes(&node);
        owner::publish(dir, &node);
        let running = Running {
            server,
            controller_server,
            listeners,
            tasks,
            notifier,
            ownership,
            maintenance,
        };
        let running = Arc::new(Mutex::new(Some(running)));
        // The task holds only weak references, so it ends with the node.
        let (sender, failed) = watch::channel(None);
        Task::spawn_on(
            &runtime,
            shut_down_on_failure(Arc::downgrade(&node), Arc::downgrade(&running), sender),
        );

        let broker = Arc::new(Self {
            node,
            name,
            listening,
            admin,
            owner,
            dir: dir.clone(),
            disk,
            running,
            failed,
            born: ForkGeneration::current(),
        });
        broker.wait_until_ready(&runtime)?;
        broker.accept_attachments();
        Ok(broker)
    }

    /// Waits for a first join, and for the recovery of transactions.
    fn wait_until_ready(&self, runtime: &Handle) -> Result<()> {
        if self.node.config.joining_cluster_id.is_some() {
            self.join(runtime);
            // It has a new certificate now.
            owner::publish(&self.dir, &self.node);
        }
        let transactions = self.node.transactions.clone();
        block_on(runtime, async move {
            transactions.wait_for_recovery().await;
            Ok(())
        })
    }

    fn accept_attachments(self: &Arc<Self>) {
        if let Some(running) = &mut *self.running.lock()
            && let Ok(socket) = self.owner.record.socket.clone()
        {
            let (name, greeting) = (self.name.clone(), self.owner.greeting.clone());
            running.ownership.listen(&running.server, &name, &greeting);
            let task =
                ownership::maintain_socket(Arc::downgrade(&self.running), socket, name, greeting);
            running.tasks.push(Task::spawn_on(&self.node.runtime, task));
        }
        let mut instances = instances().lock();
        instances.retain(|_, instance| instance.strong_count() > 0);
        instances.insert(self.name.clone(), Arc::downgrade(self));
    }

    pub(super) fn owner(&self) -> Owner {
        self.owner.clone()
    }

    pub(super) fn is_directory_removed(&self) -> bool {
        self.disk.is_removed(&self.dir)
    }

    /// Waits until the controller has unfenced a new member, so that it can host replicas. After
    /// the timeout, the node keeps trying in the background and logs why.
    fn join(&self, runtime: &Handle) {
        let node = self.node.clone();
        let joined = async move {
            while node.cluster().is_some_and(|c| !c.was_unfenced())
                && node.failure().borrow().is_none()
            {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let _ = block_on(runtime, async move { Ok(tokio::time::timeout(JOIN_WAIT, joined).await) });
    }

    fn when_failed(&self, then: Box<dyn FnOnce() + Send>) {
        let mut failed = self.failed.clone();
        Task::spawn_on(&self.node.runtime, async move {
            if failed.wait_for(Option::is_some).await.is_ok() {
                then();
            }
        });
    }

    pub(super) fn close(&self) -> Result<()> {
        let Some(running) = self.running.lock().take() else { return Ok(()) };
        if check_not_forked(self.born).is_err() {
            // A forked child has no runtime threads, and the directory belongs to its parent.
            std::mem::forget(running);
            return Ok(());
        }
        let node = self.node.clone();
        let closing = async move { running.shut_down(&node, CLOSE_GRACE).await };
        let closed =
            wellhead_net::task::block_on(&self.node.runtime, closing).ok_or_else(|| {
                Error::new(Code::FAIL, "the runtime ended before the broker was closed")
            })?;
        closed.map_err(|e| Error::new(Code::FS, format!("the broker was not closed cleanly: {e}")))
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        if let Err(e) = self.close() {
            tracing::error!("{e}");
        }
    }
}

/// Starts what must be in place before the first request arrives.
fn prepare_to_serve(node: &Arc<Node>, dir: &Path, install: InstallExtension) -> Result<()> {
    node.config.authorizer.audit.start(&node.clock)?;
    certificate::refresh(node, dir)?;
    warn_about_security(node);
    install(node)
}

/// Binds all listeners. The tasks of the HTTP listeners are added to `tasks`, also on failure.
fn bind_listeners(
    node: &Arc<Node>,
    dir: &Path,
    server: &Server,
    tasks: &mut Vec<Task<()>>,
) -> Result<BoundListeners> {
    let name = canonical(dir).to_string_lossy().into_owned();
    server.listen_in_process(in_process::listen(&name)?);
    let mut keep = |(address, task)| {
        tasks.push(task);
        address
    };

    // It binds first, so a script that waits for the broker's port can read the metrics.
    let (set_open, is_open) = watch::channel(false);
    let admin = node.config.admin.as_ref();
    let admin = admin.map(|l| admin::listen(node, l, server.watch_connections(), is_open));
    let admin = admin.transpose()?.map(&mut keep);

    let (mut listening, mut endpoints) = (Vec::new(), Vec::new());
    for (number, l) in node.config.listeners.iter().enumerate() {
        let bound = listen(server, number, l)?;
        endpoints.extend(bound.first().map(|a| AdvertisedEndpoint::of(number, l, *a)));
        listening.extend(bound);
    }
    let (here, home) = (node.clone(), name.clone());
    block_on(&node.runtime, async move { here.listens(&home, endpoints).await })?;
    // A member of our quorum records its addresses once it is admitted with them.
    if node.cluster().is_none_or(|c| c.quorum.is_kafka()) {
        address_file::write(node);
    }

    for listener in &node.config.registry {
        let _ = node.registry_address.set(keep(registry::listen(node, listener)?));
    }
    #[cfg(feature = "ingest")]
    for listener in &node.config.ingest {
        let _ = node.ingest_address.set(keep(super::ingest::listen(node, listener)?));
    }
    if !node.config.postgres.is_empty() {
        let service = extension::postgres::start(node)?;
        for listener in &node.config.postgres {
            let bound = extension::postgres::listen(node, listener, service.clone())?;
            let _ = node.postgres_address.set(keep(bound));
        }
    }
    set_open.send_replace(true);
    let controller_server = serve_controller_listeners(node)?;
    Ok(BoundListeners { name, listening, admin, controller_server })
}

/// Releases the embedded name, the ports and the directory.
fn abandon_startup(node: &Arc<Node>, server: Server, tasks: Vec<Task<()>>) {
    let closing = node.clone();
    let _ = block_on(&node.runtime, async move {
        for task in tasks {
            task.abort();
            let _ = task.await;
        }
        server.stop(Duration::ZERO).await;
        if let Some(cluster) = closing.cluster() {
            cluster.close().await;
        }
        Ok(())
    });
    let _ = node.dirs.close();
}

/// Outside the generic `impl`, so that the future is compiled in this crate.
fn rotate_secret(dir: &Path, skip: &[i32]) -> Result<(String, Vec<i32>)> {
    block_on(&runtime()?, rotation::coordinator::rotate(dir.to_owned(), skip.to_vec()))
}

/// Seeds from Kafka's quorum properties are controller listeners, so joining nodes call there.
fn serve_controller_listeners(node: &Arc<Node>) -> Result<Option<Server>> {
    let listeners = &node.config.controller_listeners;
    if listeners.is_empty() {
        return Ok(None);
    }
    let (requested, answering) = (node.clone(), node.clone());
    let me = move || match requested.cluster() {
        Some(cluster) => Some(cluster.links.credentials()),
        None => NodeCredentials::load(&requested).ok()?,
    };
    if me().is_none() {
        return Ok(None);
    }
    let handler = move |peer, request| answering.join(peer, request);
    Ok(Some(join::serve_joins(me, listeners, &node.runtime, handler)?.0))
}

fn warn_about_security(node: &Node) {
    for warning in
        [exposure::unencrypted(&node.config), exposure::uncertified(&node.config)].concat()
    {
        tracing::warn!("{warning}");
    }
    if node.config.authorizer.locks_everyone_out(&node.metadata.image()) {
        tracing::warn!(
            "no ACL exists, so all users are denied. Create an administrator with `wellhead user \
             add NAME --admin --data DIR`, and give the others access with `wellhead acl grant`"
        );
    }
    rotation::warn_if_unfinished(node);
}

pub(super) fn seed() -> Result<u64> {
    let mut b = [0; 8];
    getrandom::fill(&mut b).map_err(|e| {
        Error::new(Code::FAIL, format!("cannot get random bytes from the operating system: {e}"))
    })?;
    Ok(u64::from_le_bytes(b))
}

/// This process's brokers by embedded name.
fn instances() -> &'static Mutex<BTreeMap<String, Weak<Instance>>> {
    static INSTANCES: PerProcess<Mutex<BTreeMap<String, Weak<Instance>>>> = PerProcess::new();
    INSTANCES.get_or_init(Mutex::default)
}

fn running_instance(name: &str) -> Option<Arc<Instance>> {
    let instance = instances().lock().get(name)?.upgrade();
    instance.filter(|instance| instance.running.lock().is_some())
}

pub(super) fn local_owner(name: &str) -> Option<Owner> {
    Some(running_instance(name)?.owner())
}

/// Frees the name and the ports of a broker whose directory is no longer at its path.
pub(super) fn close_if_removed(name: &str) {
    if let Some(broker) = running_instance(name).filter(|broker| broker.is_directory_removed()) {
        // It logs why it cannot close cleanly.
        let _ = broker.close();
    }
}

/// The name in `embedded:` addresses, which is unique per directory, even one that is missing.
pub(super) fn canonical(dir: &Path) -> PathBuf {
    let resolve = |ancestor: &Path| {
        let mut path = ancestor.canonicalize().ok()?;
        path.extend(dir.strip_prefix(ancestor).ok()?);
        Some(path)
    };
    dir.ancestors().find_map(resolve).unwrap_or_else(|| dir.to_owned())
}

fn server_options(config: &Config) -> ServerOptions {
    let positive = |name: &str| u32::try_from(config.int(name)).ok().filter(|n| *n > 0);
    let default = ServerOptions::default();
    ServerOptions {
        request_bytes_max: config.int("socket.request.max.bytes").max(1) as usize,
        // -1 and 0 mean unlimited.
        buffered_bytes_max: usize::try_from(config.int("queued.max.request.bytes"))
            .ok()
            .filter(|n| *n > 0)
            .unwrap_or(usize::MAX >> 16),
        idle: u64::try_from(config.int("connections.max.idle.ms")).ok().map(Duration::from_millis),
        partial_request_timeout: config.millis("wellhead.partial.request.ms"),
        connections_max: connection_limit(
            config.admission().connections_max,
            usize::try_from(open_files_limit()).unwrap_or(usize::MAX),
        ),
        backlog: positive("socket.listen.backlog.size").unwrap_or(default.backlog),
        send_buffer: positive("socket.send.buffer.bytes"),
        receive_buffer: positive("socket.receive.buffer.bytes"),
        ..default
    }
}

fn warn_if_writable_by_others(dir: &Path) {
    const OTHERS_WRITE: u32 = 0o002;
    let mode = std::fs::metadata(dir).map_or(0, |m| wellhead_sys::ext::MetadataExt::mode(&m));
    if mode & OTHERS_WRITE != 0 {
        tracing::warn!(
            mode = format!("{:o}", mode & 0o7777),
            "the data directory {} is world-writable",
            dir.display()
        );
    }
}

/// Connections get at most a third of the file descriptors. A client can retry a rejected
/// connection, but a log that cannot open a segment goes offline.
fn connection_limit(wanted: usize, open_files: usize) -> usize {
    let fitting = (open_files / 3).max(1);
    if wanted > fitting {
        tracing::info!(
            max_connections = wanted,
            open_files,
            "the open file limit is too low for max.connections: accepting at most {fitting}"
        );
    }
    fitting
}

/// Reports a port conflict, the most common startup error, before a slow log recovery.
fn check_ports_free(config: &Config) -> Result<()> {
    for l in config.listeners.iter().chain(&config.controller_listeners) {
        for address in l.addresses.iter().filter(|a| a.port() != 0) {
            match TcpListener::bind(address) {
                Err(e) if e.kind() == std::io::ErrorKind::AddrInUse => {
                    return Err(listen_error(&l.text, &e));
                }
                // Binding the listener reports other errors.
                _ => {}
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_to_the_logs() {
        assert_eq!(connection_limit(10_000, 1_024), 341);
        assert_eq!(connection_limit(10, 1), 1);
    }
}
