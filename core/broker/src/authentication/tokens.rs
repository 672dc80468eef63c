//! Authentication with delegation tokens (KIP-48).

use super::Identity;
use crate::inter_broker::handshake::NodeCredentials;
use crate::metadata::revocation::StoredCredential;
use crate::node::Node;
use data_encoding::BASE64;
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_auth::scram::{Mechanism, token_password};
use wellhead_state::image::TokenLifetimes;

/// The HMAC key for token passwords; None if tokens are disabled.
pub(crate) async fn secret(node: &Arc<Node>) -> Option<Vec<u8>> {
    if let Some(given) = node.config.given("delegation.token.secret.key").filter(|s| !s.is_empty())
    {
        return Some(given.as_bytes().to_vec());
    }
    NodeCredentials::of(node).await.ok()?.map(|me| me.secret.key("delegation tokens").to_vec())
}

pub(crate) fn lifetimes(node: &Node) -> TokenLifetimes {
    TokenLifetimes {
        max_ms: node.config.int("delegation.token.max.lifetime.ms"),
        default_ms: node.config.int("delegation.token.expiry.time.ms"),
    }
}

/// The SCRAM password of a valid token.
pub(super) async fn password(node: &Arc<Node>, id: &str) -> Option<String> {
    node.metadata.image().token(id, node.clock.wall_ms())?;
    Some(BASE64.encode(&token_password(&secret(node).await?, id)))
}

/// The identity that a valid token gives its holder.
pub(super) fn identity(node: &Node, mechanism: Mechanism, id: &str) -> Option<Identity> {
    let image = node.metadata.image();
    let token = image.token(id, node.clock.wall_ms())?;
    let mut principal = Principal::parse(&token.owner)?;
    principal.token_authenticated = true;
    let expires_ms = token.expires_ms.min(token.max_ms);
    let stored = Some(StoredCredential::DelegationToken { id: id.to_owned(), expires_ms });
    Some(Identity { principal, mechanism: mechanism.name(), expires_ms: Some(expires_ms), stored })
}
