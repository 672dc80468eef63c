//! Delegation tokens at the login: what they are made with, and whose they are. Does not own: the
//! tokens themselves (`state::image`), the calls for them (`api::delegation_tokens`).

use crate::contact::hello::Me;
use crate::node::Node;
use data_encoding::BASE64;
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_auth::scram::{Credential, ITERATIONS_MIN, Mechanism, token_password};
use wellhead_state::image::Lifetimes;

/// What their passwords are made with. None: there are no tokens here.
pub(crate) async fn secret(node: &Arc<Node>) -> Option<Vec<u8>> {
    if let Some(given) = node.config.given("delegation.token.secret.key").filter(|s| !s.is_empty())
    {
        return Some(given.as_bytes().to_vec());
    }
    Me::of(node).await.ok()?.map(|me| me.secret.key("delegation tokens").to_vec())
}

pub(crate) fn lifetimes(node: &Node) -> Lifetimes {
    Lifetimes {
        most_ms: node.config.int("delegation.token.max.lifetime.ms"),
        usual_ms: node.config.int("delegation.token.expiry.time.ms"),
    }
}

/// What a token's password is known by. None: there is no such token, or not any more.
pub(super) async fn credential(
    node: &Arc<Node>,
    m: Mechanism,
    id: &str,
    salt: Vec<u8>,
) -> Option<Credential> {
    node.metadata.image().token(id, node.clock.wall_ms())?;
    let password = BASE64.encode(&token_password(&secret(node).await?, id));
    node.spawn_blocking(move || Credential::of(m, &password, &salt, ITERATIONS_MIN)).await.ok()
}

/// Who comes with a token that he has proven to have, and for how many milliseconds.
pub(super) fn owner(node: &Node, id: &str) -> Option<(Principal, i64)> {
    let now_ms = node.clock.wall_ms();
    let image = node.metadata.image();
    let token = image.token(id, now_ms)?;
    let mut who = Principal::parse(&token.owner)?;
    who.by_token = true;
    Some((who, token.expires_ms - now_ms))
}
