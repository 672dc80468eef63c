//! Online rotation of the cluster secret. The coordinator completes each [`Phase`] on all nodes
//! before it begins the next, so any two nodes can authenticate each other at every point, also if
//! it is interrupted. Phases are durable and idempotent.

pub(crate) mod coordinator;

use super::Membership;
use crate::inter_broker::handshake::NodeCredentials;
use crate::inter_broker::secret::{Secret, Token};
use crate::inter_broker::secret_file;
use crate::local::LocalNode;
use crate::security::authorizer::is_operator;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::time::Instant;
use wellhead_base::{Error, Result};
use wellhead_net::{Endpoint, Peer};

pub(crate) const REVOKED: &str = "the cluster secret was rotated, so the peer has to reconnect";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Phase {
    /// Use the old secret, accept both.
    Stage,
    /// Use the new secret, accept both.
    Activate,
    /// Accept only the new secret.
    Retire,
}

impl Phase {
    /// Each phase encrypts with its own key, so a recorded message cannot trigger the next one.
    fn purpose(self) -> &'static str {
        match self {
            Phase::Stage => "rotation stage",
            Phase::Activate => "rotation activate",
            Phase::Retire => "rotation retire",
        }
    }
}

/// Applies one phase on this node. Blocks on the disk.
pub(crate) fn apply(membership: &Membership, phase: Phase, sealed: &str) -> Result<()> {
    static APPLYING: Mutex<()> = Mutex::new(());
    let _applying = APPLYING.lock();
    let local = &membership.local;
    let dir = local.dirs.metadata().0.path();
    let load = || NodeCredentials::load(local)?.ok_or_else(|| secret_file::missing(dir));
    let me = load()?;
    let new = Secret::from_text(&me.unseal(phase.purpose(), sealed)?)
        .ok_or_else(|| Error::invalid_arg("the new secret is malformed"))?;
    let follows = new.rotations_since(&me.secret) == Some(1);
    match phase {
        Phase::Stage if me.accepted().any(|secret| *secret == new) => {}
        Phase::Stage if follows && me.alternate.is_none() => {
            secret_file::begin_rotation(dir, &me.secret, &new)?;
        }
        Phase::Activate if target(&me).unwrap_or(&me.secret) == &new => {
            secret_file::store(dir, &Token { secret: new, cluster: me.cluster })?;
        }
        Phase::Retire if me.secret == new && target(&me).is_none_or(|t| *t == new) => {
            secret_file::end_rotation(dir)?;
        }
        _ => return Err(Error::invalid_arg("another rotation is under way")),
    }
    if let Some(cluster) = membership.cluster() {
        cluster.links.set_credentials(load()?);
    }
    if phase == Phase::Retire {
        let now = Instant::now();
        *local.secret_retired.get_or_init(|| Mutex::new(now)).lock() = now;
        if let Some(cluster) = membership.cluster() {
            cluster.links.reconnect();
        }
        tracing::info!("the cluster secret was rotated, and the old one is no longer accepted");
    }
    Ok(())
}

/// The new secret of the rotation that is under way.
fn target(me: &NodeCredentials) -> Option<&Secret> {
    let alternate = me.alternate.as_ref()?;
    Some(if alternate.rotations_since(&me.secret) > Some(0) { alternate } else { &me.secret })
}

/// Whether the connection may have authenticated with a secret that has since been retired.
pub(crate) fn is_revoked(local: &LocalNode, peer: &Peer) -> bool {
    local.secret_retired.get().is_some_and(|retired| {
        matches!(peer.remote, Endpoint::Tcp(_))
            && peer.accepted <= *retired.lock()
            && (peer.has_cluster_key
                || peer.joining_directory.get().is_some()
                || is_operator(&peer.principal()))
    })
}

/// Blocks on the disk.
pub(crate) fn warn_if_unfinished(local: &LocalNode) {
    if NodeCredentials::load(local).is_ok_and(|me| me.is_some_and(|me| me.alternate.is_some())) {
        tracing::warn!(
            "a rotation of the cluster secret is unfinished, so the old secret is still accepted: \
             run `wellhead cluster token --rotate` on this node"
        );
    }
}
