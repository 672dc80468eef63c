//! Decides, before a data directory is opened, which cluster and node id it has, or why the node
//! must not start. Everything here blocks, and uses the real disk and network.

use super::bootstrap::{Bootstrap, BootstrapRole};
use super::{addresses, copy_refusal, find_running};
use crate::cluster::{check_supported, kafka};
use crate::config::{Config, seeds};
use crate::inter_broker::handshake::{self, AuthenticatedNode};
use crate::inter_broker::links::ConnectionPool;
use crate::inter_broker::secret::{Secret, Token};
use crate::inter_broker::{address_file, secret_file};
use crate::storage::identity::{backup, data_format, new_id};
use crate::storage::log_dirs::io_error;
use crate::storage::log_dirs::{LogDirPaths, open_error};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::Path;
use tokio::runtime::Handle;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::real_disk;
use wellhead_net::Address;
use wellhead_quorum::is_initialized;

/// Marks a directory that was created at the address of a cluster's member (`node::conflict`).
pub(crate) const CONFLICT_FILE: &str = "cluster.conflict";

type MetaProperties = BTreeMap<String, String>;

/// Sets the node id in `config`, and for an empty directory the cluster that it joins.
pub(crate) fn prepare(dir: &Path, config: &mut Config, runtime: &Handle) -> Result<()> {
    let metadata_dir = LogDirPaths::new(dir, config).metadata;
    let disk = real_disk();
    let meta = match backup::meta_properties(&*disk, &metadata_dir) {
        Ok(meta) => meta,
        // Opening the directory gives the better error.
        Err(_) if config.seeds.is_empty() => return Ok(()),
        Err(e) => return Err(open_error(&metadata_dir, &e)),
    };

    adopt_node_id(dir, config)?;
    if config.text(kafka::TAKEOVER) != "no" && !config.kafka_controllers.is_empty() {
        kafka::takeover::prepare(&metadata_dir, &*disk, config, runtime)?;
    }
    if !config.kafka_controllers.is_empty() {
        return kafka::prepare::prepare(&metadata_dir, &meta, &*disk, config, runtime);
    }

    let token =
        configured_token(config)?.map(|t| reconcile(&metadata_dir, &meta, t)).transpose()?;
    // Opening the directory explains that it has lost its identity.
    if meta.is_empty() && is_initialized(&*disk, &metadata_dir) {
        return Ok(());
    }
    if data_format(&metadata_dir, &meta)?.member {
        return prepare_member(&metadata_dir, &meta, token, runtime);
    }

    // A file system of its own has this folder.
    let has_data = disk
        .read_dir(&metadata_dir)
        .is_ok_and(|all| all.iter().any(|(name, is_dir)| *is_dir && name != "lost+found"));
    let Some(token) = token else { return check_standalone(&metadata_dir, config) };
    if config.seeds.is_empty() {
        return Err(Error::invalid_arg(
            "wellhead.cluster.token is set without a seed list: set wellhead.join (--join \
             HOST:PORT)",
        ));
    }
    if config.listeners.is_empty() {
        return Err(Error::invalid_arg(
            "a cluster member needs a listener that other nodes can reach: set listeners \
             (--listen HOST:PORT)",
        ));
    }
    check_supported()?;

    match meta.get("cluster.id") {
        Some(id) if *id == token.cluster => prepare_founder(&metadata_dir, config, &token, runtime),
        None if !has_data => prepare_empty(&metadata_dir, config, &token, runtime),
        _ => Err(Error::invalid_arg(format!(
            "the data directory {} has topics or an identity of its own and cannot join another \
             cluster: choose an empty one. (To keep its topics, give all nodes the token that \
             `wellhead cluster token --data {0}` prints.)",
            metadata_dir.display()
        ))),
    }
}

/// Unless `node.id` is set, a node of a cluster has the id in its directory. Fails for a directory
/// with a [`CONFLICT_FILE`]. Changes nothing on disk.
pub(crate) fn adopt_node_id(dir: &Path, config: &mut Config) -> Result<()> {
    let metadata_dir = LogDirPaths::new(dir, config).metadata;
    if let Ok(reason) = fs::read_to_string(metadata_dir.join(CONFLICT_FILE)) {
        return Err(Error::invalid_arg(format!("{CONFLICT_FILE}: {}", reason.trim())));
    }
    let Ok(meta) = backup::meta_properties(&*real_disk(), &metadata_dir) else { return Ok(()) };
    if (data_format(&metadata_dir, &meta)?.member || !config.seeds.is_empty())
        && config.given("node.id").is_none()
        && let Some(id) = meta.get("node.id").and_then(|id| id.parse().ok())
    {
        config.node_id = id;
    }
    Ok(())
}

/// The token of the cluster whose node has its metadata in `dir`.
pub(crate) fn token(dir: &Path) -> Result<String> {
    let meta = backup::meta_properties(&*real_disk(), dir)?;
    let Some(cluster) = meta.get("cluster.id") else {
        return Err(Error::invalid_arg(format!(
            "{} is not a data directory yet: start the first node with it once (wellhead \
             serve --data {0} --listen HOST:9092), or create the token of a new cluster with \
             `wellhead cluster token --new`",
            dir.display()
        )));
    };
    // A new secret would lock the member out of its cluster.
    if is_initialized(&*real_disk(), dir) && secret_file::read(&*real_disk(), dir)?.is_none() {
        return Err(secret_file::missing(dir));
    }
    secret_file::token(dir, cluster).map(|t| t.to_string())
}

/// The token of a cluster that does not exist yet.
pub(crate) fn new_token() -> Result<String> {
    Ok(Token { secret: Secret::new(random()?), cluster: random_id()?.to_string() }.to_string())
}

fn random() -> Result<[u8; 32]> {
    handshake::nonce().map_err(|reason| Error::new(Code::FAIL, reason))
}

fn random_id() -> Result<TopicId> {
    let seed = *random()?.first_chunk().expect("8 of 32 bytes");
    Ok(new_id(&mut Rng::seeded(u64::from_le_bytes(seed))))
}

fn configured_token(config: &Config) -> Result<Option<Token>> {
    if let Some(text) = config.given("wellhead.cluster.token") {
        return Token::parse(text).map(Some).map_err(Error::invalid_arg);
    }
    let Some(path) = config.given("wellhead.cluster.token.file") else { return Ok(None) };
    secret_file::content(&*real_disk(), Path::new(path))
        .map_err(|e| e.to_string())
        .and_then(|text| Token::parse(&text).map(Some))
        .map_err(|reason| Error::invalid_arg(format!("cannot use the token file {path}: {reason}")))
}

/// Of a configured token and a stored secret that are rotations apart, the newer one applies.
fn reconcile(metadata_dir: &Path, meta: &MetaProperties, token: Token) -> Result<Token> {
    let stored = secret_file::read(&*real_disk(), metadata_dir).ok().flatten();
    let Some(stored) = stored.filter(|_| meta.get("cluster.id") == Some(&token.cluster)) else {
        return Ok(token);
    };
    match token.secret.rotations_since(&stored) {
        Some(..=-1) => {
            tracing::warn!(
                "the configured token is from before a rotation of the cluster secret. Replace it \
                 with the output of `wellhead cluster token`, or this node cannot rejoin after \
                 losing its disk"
            );
            return Ok(Token { secret: stored, ..token });
        }
        Some(1..) => {
            secret_file::store(metadata_dir, &token)?;
            secret_file::end_rotation(metadata_dir)?;
            tracing::info!("this node missed a rotation and takes the new secret from its token");
        }
        _ => {}
    }
    Ok(token)
}

/// A node without a token runs alone, which must be what its configuration asks for.
fn check_standalone(metadata_dir: &Path, config: &Config) -> Result<()> {
    let quorum = seeds::KAFKA_QUORUM.into_iter().find(|name| config.given(name).is_some());
    let reason = if config.seed_property != seeds::JOIN {
        format!(
            "{} lists {} nodes, which need a token to form a cluster: run `wellhead cluster token \
             --new` once, and give its output to every node as WELLHEAD_TOKEN or in \
             wellhead.cluster.token.file. To run this node alone, remove {0}",
            config.seed_property,
            config.seeds.len()
        )
    } else if !config.seeds.is_empty() {
        return Err(Error::invalid_arg(
            "joining a cluster requires its token: run `wellhead cluster token` on one of its \
             nodes, or with --new for a new cluster, and set WELLHEAD_TOKEN to the output",
        ));
    } else if let Some(name) = quorum.filter(|_| config.text("process.roles") == "broker") {
        format!(
            "process.roles=broker and {name} ask for a separate controller, but every node is both \
             broker and controller: list the brokers in wellhead.join, or Apache Kafka's \
             controllers in wellhead.kafka.controllers. To run this node alone, remove {name}"
        )
    } else {
        return Ok(());
    };
    // A directory that Kafka's tool has only formatted has no log segment yet.
    let files =
        real_disk().read_dir(&metadata_dir.join("__cluster_metadata-0")).unwrap_or_default();
    if !files.iter().any(|(name, _)| name.extension().is_some_and(|e| e == "log")) {
        return Err(Error::invalid_arg(reason));
    }
    // Earlier releases ignored these properties, and their directories keep opening.
    tracing::warn!("this node already has data and runs alone, although {reason}");
    Ok(())
}

fn prepare_member(
    metadata_dir: &Path,
    meta: &MetaProperties,
    token: Option<Token>,
    runtime: &Handle,
) -> Result<()> {
    check_supported()?;
    let (disk, dir) = (real_disk(), metadata_dir.display());
    let cluster = meta.get("cluster.id").cloned().unwrap_or_default();
    let mut stored = secret_file::read(&*disk, metadata_dir).ok().flatten();

    match token {
        Some(t) if t.cluster != cluster => {
            return Err(Error::invalid_arg(format!(
                "the data directory {dir} belongs to the cluster {cluster}, and the token to the \
                 cluster {}: choose an empty directory to join that one, or start this node \
                 without --join and the token",
                t.cluster
            )));
        }
        Some(t) if stored.as_ref().is_some_and(|s| s.to_text() == t.secret.to_text()) => {}
        // Recovery changes the secret, to keep the nodes from before it out.
        Some(_) if stored.is_some() && has_own_secret(metadata_dir) => {
            return Err(Error::invalid_arg(format!(
                "the token has another secret than {dir}/cluster.secret. After `wellhead cluster \
                 recover`, the old token is retired: give every node the one that `wellhead \
                 cluster token` prints on the recovered node (docs/guides/recovery.md). If the \
                 file is damaged instead, move it away: the node restores it from the token"
            )));
        }
        Some(t) if is_retired(metadata_dir, &t.secret) => {
            return Err(Error::invalid_arg(format!(
                "`wellhead cluster recover` has retired this token in {dir}: use the one of the \
                 recovered cluster (docs/guides/recovery.md)"
            )));
        }
        Some(t) => {
            if has_own_secret(metadata_dir) {
                tracing::warn!("{dir}/cluster.secret is unusable: it is restored from the token");
            }
            secret_file::store(metadata_dir, &t)?;
            stored = Some(t.secret);
        }
        None => kafka::takeover::check_has_cluster(metadata_dir, &*disk)?,
    }

    // If another process has this very directory open, opening it reports that.
    let lock = metadata_dir.join(".lock");
    let in_use = lock.exists() && disk.lock(&lock).is_err();
    let Some(secret) = stored.filter(|_| !in_use) else { return Ok(()) };

    let directory = meta.get("directory.id").and_then(|id| TopicId::parse(id));
    let previous = addresses(&address_file::read(&*disk, metadata_dir));
    let is_original = move |peer: AuthenticatedNode| Some(peer.directory) == directory;
    match find_node(&Token { secret, cluster }, previous, is_original, runtime)? {
        Some((node, address)) => Err(Error::invalid_arg(copy_refusal(node, &address))),
        None => Ok(()),
    }
}

/// False for a broker that leaves Apache Kafka's controllers: it takes its secret from the token.
fn has_own_secret(metadata_dir: &Path) -> bool {
    let ours =
        |name: &str| name == "__cluster_quorum-0" || name.starts_with("cluster.secret.retired");
    let entries = real_disk().read_dir(metadata_dir).unwrap_or_default();
    entries.iter().any(|(name, _)| name.to_str().is_some_and(ours))
}

fn is_retired(metadata_dir: &Path, secret: &Secret) -> bool {
    let read =
        |n| fs::read_to_string(metadata_dir.join(format!("cluster.secret.retired-{n}"))).ok();
    let mut retired = (1..u32::MAX).map_while(read).filter_map(|text| Secret::from_text(&text));
    retired.any(|retired| secret.rotations_since(&retired).is_some())
}

/// A standalone node with the token's cluster id, which the other seeds have yet to join.
fn prepare_founder(
    metadata_dir: &Path,
    config: &Config,
    token: &Token,
    runtime: &Handle,
) -> Result<()> {
    match find_node(token, config.seeds.clone(), |peer| peer.node >= 0, runtime)? {
        Some((node, address)) => Err(Error::invalid_arg(format!(
            "the data directory {} is from before its cluster had other nodes, and node {node} is \
             running at {address}: start this node with an empty directory to join it",
            metadata_dir.display()
        ))),
        None => secret_file::store(metadata_dir, token),
    }
}

fn prepare_empty(
    metadata_dir: &Path,
    config: &mut Config,
    token: &Token,
    runtime: &Handle,
) -> Result<()> {
    let failed = |e: io::Error| {
        io_error(&e, format!("cannot create the data directory {}: {e}", metadata_dir.display()))
    };
    let role = block_on(runtime, Bootstrap::new(config, token, random_id()?).run())?;
    real_disk().create_dir_all(metadata_dir).map_err(failed)?;
    secret_file::store(metadata_dir, token)?;
    match role {
        BootstrapRole::Joiner(id) => {
            (config.node_id, config.joining_cluster_id) = (id, Some(token.cluster.clone()));
        }
        BootstrapRole::Founder(id) => {
            tracing::info!("all seeds are empty: node {id} founds cluster {}", token.cluster);
            config.node_id = id;
            write_identity(metadata_dir, &token.cluster, id).map_err(failed)?;
        }
    }
    Ok(())
}

/// The founder opens as a standalone node with this identity. The first join starts its quorum.
fn write_identity(metadata_dir: &Path, cluster: &str, node: i32) -> io::Result<()> {
    let temporary = metadata_dir.join("meta.properties.tmp");
    let mut file = fs::File::create(&temporary)?;
    writeln!(file, "version=1\ncluster.id={cluster}\nnode.id={node}")?;
    file.sync_all()?;
    fs::rename(temporary, metadata_dir.join("meta.properties"))?;
    fs::File::open(metadata_dir)?.sync_all()
}

/// The id and address of a matching node of the token's cluster at one of `addresses`.
fn find_node(
    token: &Token,
    addresses: Vec<Address>,
    matches: impl Fn(AuthenticatedNode) -> bool + Send + Sync + 'static,
    runtime: &Handle,
) -> Result<Option<(i32, Address)>> {
    let links = ConnectionPool::for_token(token);
    block_on(runtime, async move { Ok(find_running(&links, &addresses, matches).await) })
}

/// Runs `work` on the runtime and blocks until it is done.
pub(crate) fn block_on<T: Send + 'static>(
    runtime: &Handle,
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    wellhead_net::task::block_on(runtime, work)
        .ok_or_else(|| Error::new(Code::FAIL, "the runtime has shut down"))?
}
