//! Closes the connections whose credential is removed from the metadata.
//!
//! Both `watch` and `revoke` run under the image's lock. If a deletion comes first, `watch` refuses
//! the credential; if the authentication comes first, `revoke` finds the connection.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_auth::scram::{Credential, Mechanism};
use wellhead_net::Peer;
use wellhead_state::image::{MetadataImage, Record};

/// A credential in the metadata with which a client has authenticated.
pub(crate) enum StoredCredential {
    Password { user: String, mechanism: Mechanism, credential: Credential },
    DelegationToken { id: String, expires_ms: i64 },
}

impl StoredCredential {
    /// A renewed token still counts, but not one whose lifetime was shortened.
    pub(crate) fn is_in(&self, image: &MetadataImage) -> bool {
        match self {
            Self::Password { user, mechanism, credential } => {
                image.credential(*mechanism, user) == Some(credential)
            }
            Self::DelegationToken { id, expires_ms } => image.token(id, expires_ms - 1).is_some(),
        }
    }
}

#[derive(Default)]
pub(crate) struct Revocation {
    /// By connection id.
    watched: Mutex<BTreeMap<u64, (Arc<Peer>, StoredCredential)>>,
    /// How often each password has been deleted since the node started.
    deletions: Mutex<BTreeMap<(Mechanism, String), u64>>,
}

impl Revocation {
    /// Returns false if the credential has changed since it was verified.
    pub(crate) fn watch(
        &self,
        image: &MetadataImage,
        peer: &Arc<Peer>,
        used: StoredCredential,
    ) -> bool {
        let valid = used.is_in(image);
        if valid {
            self.watched.lock().insert(peer.id, (peer.clone(), used));
        }
        valid
    }

    pub(crate) fn forget(&self, peer: &Peer) {
        self.watched.lock().remove(&peer.id);
    }

    /// A connection that is not watched compares this count with the one at its start.
    pub(crate) fn deletions(&self, mechanism: Mechanism, user: &str) -> u64 {
        self.deletions.lock().get(&(mechanism, user.to_owned())).copied().unwrap_or(0)
    }

    fn count_deletion(&self, mechanism: Mechanism, user: &str) {
        *self.deletions.lock().entry((mechanism, user.to_owned())).or_default() += 1;
    }

    /// A changed password leaves connections open, so that passwords can be rotated.
    pub(super) fn records_applied(&self, image: &MetadataImage, records: &[Record]) {
        use Record::{RemoveToken, RemoveUser, Token};
        for record in records {
            if let RemoveUser { name, mechanism } = record {
                self.count_deletion(*mechanism, name);
            }
        }
        if records
            .iter()
            .any(|r| matches!(r, RemoveUser { .. } | Token { .. } | RemoveToken { .. }))
        {
            self.revoke(image, |mechanism, user| image.credential(mechanism, user).is_some());
        }
    }

    /// In a snapshot, a changed password may be a user that was deleted and created again.
    pub(super) fn snapshot_installed(&self, old: &MetadataImage, new: &MetadataImage) {
        for (user, credentials) in old.users() {
            let changed = credentials.filter(|(m, was)| new.credential(*m, user) != Some(was));
            changed.for_each(|(mechanism, _)| self.count_deletion(mechanism, user));
        }
        self.revoke(new, |m, user| old.credential(m, user) == new.credential(m, user));
    }

    fn revoke(&self, image: &MetadataImage, user_remains: impl Fn(Mechanism, &str) -> bool) {
        for (peer, used) in self.watched.lock().values() {
            let (valid, kind) = match used {
                StoredCredential::Password { user, mechanism, .. } => {
                    (user_remains(*mechanism, user), "password")
                }
                StoredCredential::DelegationToken { .. } => (used.is_in(image), "delegation token"),
            };
            if !valid {
                peer.close(format!("the {kind} of {:?} was revoked", peer.principal().as_str()));
            }
        }
    }
}
