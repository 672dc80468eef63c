//! Broker registration, heartbeats and controlled shutdown (Kafka's `BrokerLifecycleManager`).

use super::{Cluster, dir_assignments, disk_full, join, older_nodes, roles};
use crate::config::{Config, registration_levels};
use crate::local::LocalNode;
use crate::network::listeners::AdvertisedEndpoint;
use crate::replication::progress::ProgressMonitor;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::levels_under_kafka;
use wellhead_wire::messages::broker_registration_request::{Feature, Listener};
use wellhead_wire::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The heartbeat interval while the broker is fenced or shutting down.
const FAST_INTERVAL: Duration = Duration::from_millis(50);
/// How long a controlled shutdown waits for leadership to move.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter without a controller, since the whole cluster may be shutting down.
const SHUTDOWN_NO_CONTROLLER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Shorter problems are normal during a controller failover, and are not logged.
const WARN_AFTER: Duration = Duration::from_secs(3);
const WARN_INTERVAL: Duration = Duration::from_secs(30);
const RECOVER: &str = ". If a majority of the voters is lost for good, stop this node and run \
                       `wellhead cluster recover` (docs/guides/recovery.md)";

/// Runs until the cluster is closed.
pub(super) async fn run(cluster: Weak<Cluster>) {
    let mut warn_at: Option<Instant> = None;
    let mut answered = false;
    let mut progress = ProgressMonitor::default();
    let (mut was_fenced, mut strays_removed, mut dirs_reported_at, mut full_logged) =
        (true, false, None, false);

    loop {
        let pause = {
            let Some(cluster) = cluster.upgrade() else { return };
            let Some(local) = cluster.local.upgrade() else { return };
            if let Some(reason) = fatal_error(&local, &cluster) {
                return local.fail(reason);
            }
            progress.check(&local);

            let attempt = async {
                if !cluster.quorum.is_kafka() && !join::is_admitted(&local, &cluster) {
                    join::request_admission(&local, &cluster).await?;
                }
                if cluster.broker_epoch() < 0 {
                    // Registration advertises this node to clients.
                    super::ca::certify(&local, &cluster).await?;
                    cluster.set_broker_epoch(register(&cluster).await?);
                    local
                        .blocking
                        .in_place(|| local.dirs.back_up_identity(&**local.metadata.disk()));
                    advise_seeds(&local, &cluster);
                }
                older_nodes::check(&local, &cluster, was_fenced).await?;
                send_heartbeat(&cluster, false).await
            };

            match attempt.await {
                Ok(status) => {
                    if was_fenced && !status.fenced {
                        tracing::info!(
                            "node {} takes part in cluster {}",
                            cluster.node_id,
                            local.metadata.image().cluster_id()
                        );
                    }
                    if !status.fenced && !std::mem::replace(&mut strays_removed, true) {
                        let local = local.clone();
                        local.clone().spawn_blocking(move || roles::remove_stray_replicas(&local));
                    }

                    for done in [
                        dir_assignments::report(&cluster, &mut dirs_reported_at).await,
                        disk_full::leave_isrs(&cluster, &mut full_logged).await,
                    ] {
                        // Retried after the next heartbeat.
                        let _ = done.inspect_err(|e| tracing::debug!("{e}"));
                    }

                    if !status.fenced || !answered {
                        warn_at = None;
                    }
                    if status.fenced && warning_due(&mut warn_at) && !local.stopping() {
                        warn_fenced(&cluster);
                    }
                    (was_fenced, answered) = (status.fenced, true);
                    if status.fenced { FAST_INTERVAL } else { interval(&local.config) }
                }
                Err(e) => {
                    answered = false;
                    // Errors are expected during shutdown.
                    if warning_due(&mut warn_at) && !local.stopping() {
                        // Before the registration, `join` gives this advice.
                        let leaderless =
                            e.code == Code::NOT_CONTROLLER && cluster.broker_epoch() >= 0;
                        let advice =
                            if leaderless && !cluster.quorum.is_kafka() { RECOVER } else { "" };
                        tracing::warn!(
                            "node {} is not active in its cluster: {e}{advice}",
                            cluster.node_id
                        );
                    }
                    (FAST_INTERVAL * 4).min(interval(&local.config))
                }
            }
        };

        tokio::time::sleep(pause).await;
    }
}

/// As in Kafka, a broker that cannot write its metadata shuts down.
fn fatal_error(local: &LocalNode, cluster: &Cluster) -> Option<Error> {
    let reason = match local.dirs.metadata().0.offline() {
        Some(e) => e.to_string(),
        None => cluster.quorum.status().failed.filter(|_| !local.stopping())?,
    };
    Some(Error::new(
        Code::FS,
        format!(
            "node {0} is shutting down, because it cannot store the cluster's metadata \
             ({reason}). Restart it when its disk works: it sets damaged metadata aside and \
             fetches it again (docs/guides/recovery.md). To remove the node instead: wellhead \
             cluster leave --node {0}",
            cluster.node_id
        ),
    ))
}

/// An empty directory knows its cluster only from the configuration; see `node::conflict`.
fn advise_seeds(local: &LocalNode, cluster: &Cluster) {
    if local.config.seeds.is_empty() && !cluster.quorum.is_kafka() {
        tracing::warn!(
            "node {} has no seed list, so it cannot rejoin by itself if it loses its disk: add \
             --join and WELLHEAD_TOKEN to its configuration (docs/guides/deployment.md)",
            cluster.node_id
        );
    }
}

fn warning_due(warn_at: &mut Option<Instant>) -> bool {
    let now = Instant::now();
    let due = now >= *warn_at.get_or_insert(now + WARN_AFTER);
    if due {
        *warn_at = Some(now + WARN_INTERVAL);
    }
    due
}

fn warn_fenced(cluster: &Cluster) {
    let reason = if cluster.starved() {
        "it reaches the controller but receives no metadata. Check that the other nodes can \
         connect to its advertised address, and that its disk has room"
    } else {
        "it has not caught up with the metadata, or has no data directory in service. If this \
         lasts, see the controller's log"
    };
    let (node, offset) = (cluster.node_id, cluster.applied());
    tracing::warn!("node {node} stays fenced at metadata offset {offset}: {reason}");
}

pub(super) fn interval(config: &Config) -> Duration {
    config.millis("broker.heartbeat.interval.ms").max(Duration::from_millis(10))
}

async fn register(cluster: &Arc<Cluster>) -> Result<i64> {
    let local =
        cluster.local.upgrade().ok_or_else(|| Error::new(Code::FAIL, "the node is closed"))?;
    if cluster.quorum.is_kafka() && local.endpoints().iter().any(|s| s.host.is_none()) {
        return Err(Error::invalid_arg(
            "a broker under Apache Kafka's controllers cannot advertise a wildcard address: \
             set advertised.listeners",
        ));
    }

    let endpoint = |a: &AdvertisedEndpoint| Listener {
        name: a.listener.clone(),
        host: a.host.clone().unwrap_or_default(),
        port: a.port,
        security_protocol: a.protocol,
    };
    let request = BrokerRegistrationRequest {
        broker_id: cluster.node_id,
        cluster_id: local.dirs.cluster_id().to_owned(),
        incarnation_id: local.incarnation,
        listeners: local.endpoints().iter().map(endpoint).collect(),
        features: if cluster.quorum.is_kafka() {
            levels_under_kafka()
        } else {
            registration_levels(&local.config)
        }
        .into_iter()
        .map(|l| Feature {
            name: l.feature,
            min_supported_version: l.min,
            max_supported_version: l.max,
        })
        .collect(),
        rack: local.config.rack.clone(),
        is_migrating_zk_broker: false,
        log_dirs: local
            .dirs
            .all()
            .iter()
            .filter(|d| d.is_online())
            .map(|d| d.id)
            .collect::<Vec<TopicId>>(),
        previous_broker_epoch: local.dirs.previous_broker_epoch(),
    };

    let response = cluster.request_controller(&request, 3, REQUEST_TIMEOUT).await?;
    match Code(response.error_code) {
        Code::NONE => Ok(response.broker_epoch),
        Code::DUPLICATE_BROKER_REGISTRATION => Err(Error::new(
            Code::DUPLICATE_BROKER_REGISTRATION,
            format!(
                "another node with node.id={} is registered. If it was just killed, its \
                 session will expire; otherwise stop one of the two",
                cluster.node_id
            ),
        )),
        code => Err(Error::new(
            code,
            format!(
                "the controller rejected the registration of node {}: {}",
                cluster.node_id,
                code.description()
            ),
        )),
    }
}

/// How the controller sees this broker.
struct HeartbeatResult {
    fenced: bool,
    stop: bool,
}

async fn send_heartbeat(cluster: &Cluster, want_stop: bool) -> Result<HeartbeatResult> {
    let local =
        cluster.local.upgrade().ok_or_else(|| Error::new(Code::FAIL, "the node is closed"))?;

    let request = BrokerHeartbeatRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
        current_metadata_offset: cluster.applied(),
        want_fence: cluster.starved(),
        want_shut_down: want_stop,
        offline_log_dirs: local
            .dirs
            .all()
            .iter()
            .filter(|d| !d.is_online())
            .map(|d| d.id)
            .collect(),
        cordoned_log_dirs: None,
    };

    let sent_ms = local.clock.mono_ms();
    let response = cluster.request_controller(&request, 1, REQUEST_TIMEOUT).await?;
    match Code(response.error_code) {
        Code::NONE => {
            cluster.heartbeat_acknowledged(sent_ms, response.is_fenced);
            Ok(HeartbeatResult { fenced: response.is_fenced, stop: response.should_shut_down })
        }
        code => {
            if matches!(code, Code::STALE_BROKER_EPOCH | Code::BROKER_ID_NOT_REGISTERED) {
                // Another process registered with this id, or the broker was unregistered.
                cluster.set_broker_epoch(-1);
            }
            Err(Error::new(
                code,
                format!(
                    "the controller rejected the heartbeat of node {}: {}",
                    cluster.node_id,
                    code.description()
                ),
            ))
        }
    }
}

/// Moves leadership to other brokers. It times out, since a shutdown must not depend on other
/// nodes.
pub(crate) async fn controlled_shutdown(cluster: &Cluster) {
    let (until, mut last_response) = (Instant::now() + SHUTDOWN_TIMEOUT, Instant::now());
    if cluster.broker_epoch() < 0 {
        return;
    }
    let disk_failed =
        cluster.local.upgrade().is_some_and(|n| n.dirs.metadata().0.offline().is_some());
    if disk_failed && cluster.is_controller() {
        // This controller cannot commit anything; its successor will fence this node.
        let _ = cluster.quorum.transfer_leadership().await;
        return;
    }
    while Instant::now() < until {
        match send_heartbeat(cluster, true).await {
            Ok(s) if s.stop => {
                if let Some(local) = cluster.local.upgrade() {
                    local.dirs.record_broker_epoch(cluster.broker_epoch());
                }
                break;
            }
            Err(e)
                if e.code != Code::NOT_CONTROLLER
                    || last_response.elapsed() >= SHUTDOWN_NO_CONTROLLER_TIMEOUT =>
            {
                break;
            }
            Ok(_) => {
                last_response = Instant::now();
                tokio::time::sleep(FAST_INTERVAL).await;
            }
            Err(_) => tokio::time::sleep(FAST_INTERVAL).await,
        }
    }
    if cluster.is_controller() {
        let _ = cluster.quorum.transfer_leadership().await;
    }
}
