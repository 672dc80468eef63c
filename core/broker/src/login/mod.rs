//! How a user logs in: what he says, and who he is in the end. Owns: where users are looked up.
//! Does not own: where a login stands between two requests (`security::logins`), Kafka's requests
//! around the words (`api::sasl`), the mechanisms themselves (`auth`).
//!
//! It stands above the node, since it asks the metadata for users and the cluster for its secret.
//!
//! Whoever fails hears one sentence for all reasons; the log has the reason.

pub mod owner;
pub(crate) mod tokens;
pub(crate) mod web;

use crate::contact::hello::Me;
use crate::node::Node;
use crate::security::Door;
use crate::security::logins::{Turn, address};
use crate::security::rights::operator;
use owner::OWNER;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_auth::scram::{self, Credential, Mechanism};
use wellhead_auth::{Principal, bearer, plain, same};
use wellhead_net::Peer;

/// What to answer.
pub(crate) enum Heard {
    Say(Vec<u8>),
    /// It is this one, for so many milliseconds from now on if that is bounded.
    In {
        say: Vec<u8>,
        who: Principal,
        good_ms: Option<i64>,
    },
    /// For the client, and for the log.
    Out {
        told: String,
        why: String,
    },
}

/// Counts a failed login, and waits before it is answered.
pub(crate) async fn failed(node: &Node, from: Option<IpAddr>) {
    node.meters.logins_failed.fetch_add(1, Ordering::Relaxed);
    let first = Duration::from_millis(
        node.config.int("connection.failed.authentication.delay.ms").max(0) as u64,
    );
    tokio::time::sleep(node.logins.delay(from, first, node.clock.mono_ms())).await;
}

/// Who logs in by HTTP. None: he is to be refused. `words` are None where they cannot be read.
pub(crate) async fn by_basic(
    node: &Arc<Node>,
    from: Option<IpAddr>,
    words: Option<plain::Words>,
) -> Option<Principal> {
    let door = node.config.doors.iter().find(|d| d.sasl)?;
    let heard = match words {
        Some(words) => by_password(node, door, words).await,
        None => out("PLAIN", "it is no Basic authentication"),
    };
    match heard {
        Heard::In { who, .. } => {
            node.logins.succeeded(from);
            Some(who)
        }
        Heard::Say(_) => None,
        Heard::Out { why, .. } => {
            failed(node, from).await;
            let from = from.map_or_else(String::new, |f| f.to_string());
            tracing::warn!("{from} was not let in by HTTP: {why}");
            None
        }
    }
}

fn out(mechanism: &str, why: impl Into<String>) -> Heard {
    // Kafka's words.
    let told = match mechanism {
        "PLAIN" => "Authentication failed: Invalid username or password".to_owned(),
        _ => format!(
            "Authentication failed during authentication due to invalid credentials with SASL \
             mechanism {mechanism}"
        ),
    };
    Heard::Out { told, why: why.into() }
}

/// Takes the next words of a login.
pub(crate) async fn hear(node: &Arc<Node>, door: &Door, peer: &Arc<Peer>, words: &[u8]) -> Heard {
    let turn = node.logins.take(peer);
    let heard = match turn {
        None => return out("SASL", "there was no SaslHandshake"),
        Some(Turn::Refused(why)) => out("OAUTHBEARER", why),
        Some(Turn::Scram { server, .. }) => scram_last(node, &server, words),
        Some(Turn::Chosen { mechanism, raw }) => match Mechanism::of_name(&mechanism) {
            Some(m) => scram_first(node, peer, m, raw, words).await,
            None if mechanism == "PLAIN" => match plain::read(words) {
                Ok(words) => by_password(node, door, words).await,
                Err(why) => out("PLAIN", why),
            },
            None => by_token(node, door, peer, words),
        },
    };
    match heard {
        Heard::In { say, who, good_ms } => {
            node.logins.succeeded(address(peer));
            let reauth = Some(door.reauth_ms).filter(|ms| *ms > 0);
            // A token's own end counts where logins have one.
            let good_ms = reauth.map(|ms| good_ms.map_or(ms, |token| token.min(ms)));
            Heard::In { say, who, good_ms }
        }
        heard => heard,
    }
}

/// The cluster's secret, so that every node has the same answer for who does not exist.
async fn secret(node: &Arc<Node>) -> [u8; 32] {
    match Me::of(node).await {
        Ok(Some(me)) => me.secret.key("nobody"),
        _ => node.logins.secret,
    }
}

/// Of who owns the data directory. Without a secret nobody has its password.
async fn owners(node: &Arc<Node>, m: Mechanism) -> Credential {
    let secret = secret(node).await;
    match Me::of(node).await {
        Ok(Some(me)) => {
            let made = move || {
                Credential::of(
                    m,
                    &owner::password(&me.secret),
                    &secret[..20],
                    scram::ITERATIONS_MIN,
                )
            };
            node.spawn_blocking(made)
                .await
                .unwrap_or_else(|_| Credential::of_nobody(m, OWNER, &secret))
        }
        _ => Credential::of_nobody(m, OWNER, &secret),
    }
}

/// Whom a name stands for that was proven.
fn called(user: &str) -> Principal {
    if user == OWNER { operator() } else { Principal::user(user) }
}

async fn scram_first(
    node: &Arc<Node>,
    peer: &Peer,
    m: Mechanism,
    raw: bool,
    words: &[u8],
) -> Heard {
    let first = match scram::First::read(words) {
        Ok(first) => first,
        Err(why) => return out(m.name(), why),
    };
    let credential = if first.by_token {
        let secret = secret(node).await;
        // An own name, so that nobody's password is taken for a token's.
        let nobody = Credential::of_nobody(m, &format!("token {}", first.user), &secret);
        tokens::credential(node, m, &first.user, nobody.salt.clone()).await.unwrap_or(nobody)
    } else if first.user == OWNER {
        owners(node, m).await
    } else {
        let nobody = Credential::of_nobody(m, &first.user, &secret(node).await);
        node.metadata.image().credential(m, &first.user).cloned().unwrap_or(nobody)
    };
    let mut random = [0; 24];
    if let Err(e) = getrandom::fill(&mut random) {
        return out(m.name(), format!("the operating system gives no random bytes: {e}"));
    }
    let (server, say) = scram::Server::begin(m, first, credential, &random);
    node.logins.go_on(peer, Turn::Scram { server: Box::new(server), raw });
    Heard::Say(say)
}

fn scram_last(node: &Node, server: &scram::Server, words: &[u8]) -> Heard {
    let name = server.mechanism().name();
    match server.finish(words) {
        Ok(say) if server.by_token() => match tokens::owner(node, server.user()) {
            Some((who, good_ms)) => Heard::In { say, who, good_ms: Some(good_ms) },
            None => out(name, "the delegation token has ended"),
        },
        Err(why) if server.by_token() => out(
            name,
            format!(
                "delegation token {}: {why}: it has ended, or delegation.token.secret.key is \
                 another",
                shown(server.user())
            ),
        ),
        Ok(say) => Heard::In { say, who: called(server.user()), good_ms: None },
        Err(why) => {
            let known =
                node.metadata.image().credential(server.mechanism(), server.user()).is_some();
            let why = if known { why } else { "there is no such user, or not with this mechanism" };
            out(name, format!("user {}: {why}", shown(server.user())))
        }
    }
}

/// PLAIN: users that the properties name, and those of SCRAM, whose password is here.
async fn by_password(node: &Arc<Node>, door: &Door, words: plain::Words) -> Heard {
    if words.user == OWNER {
        let known = Me::of(node).await.ok().flatten().map(|me| owner::password(&me.secret));
        if known.is_some_and(|p| same(p.as_bytes(), words.password.0.as_bytes())) {
            return Heard::In { say: Vec::new(), who: operator(), good_ms: None };
        }
        return out("PLAIN", "the password of the directory's owner is wrong");
    }
    let named = door
        .plain_users
        .get(&words.user)
        .is_some_and(|p| same(p.0.as_bytes(), words.password.0.as_bytes()));
    let kept = {
        let image = node.metadata.image();
        Mechanism::ALL
            .into_iter()
            .rev()
            .find_map(|m| Some((m, image.credential(m, &words.user)?.clone())))
    };
    let known = kept.is_some() || door.plain_users.contains_key(&words.user);
    // Whoever does not exist takes as long.
    let (m, credential) = match kept {
        Some(kept) => kept,
        None => (
            Mechanism::Sha512,
            Credential::of_nobody(Mechanism::Sha512, &words.user, &secret(node).await),
        ),
    };
    let password = words.password.clone();
    let right =
        node.spawn_blocking(move || credential.is_of(m, &password.0)).await.unwrap_or(false);
    if named || right {
        return Heard::In { say: Vec::new(), who: called(&words.user), good_ms: None };
    }
    let why = if known { "the password is wrong" } else { "there is no such user" };
    out("PLAIN", format!("user {}: {why}", shown(&words.user)))
}

fn by_token(node: &Node, door: &Door, peer: &Peer, words: &[u8]) -> Heard {
    let now_s = node.clock.wall_ms() / 1000;
    let checked = match (&door.bearer, bearer::read(words)) {
        (None, _) => Err("OAUTHBEARER is not set up".to_owned()),
        (_, Err(why)) => Err(why.to_owned()),
        (Some(b), Ok(token)) => b.check(&token, now_s),
    };
    match checked {
        Ok(b) => Heard::In {
            say: Vec::new(),
            who: Principal::user(&b.subject),
            good_ms: Some((b.expires_s - now_s).max(0) * 1000),
        },
        Err(why) => {
            node.logins.go_on(peer, Turn::Refused(why));
            Heard::Say(bearer::REFUSED.to_vec())
        }
    }
}

/// A name as a stranger gave it, for one line of the log.
fn shown(name: &str) -> String {
    name.chars().filter(|c| !c.is_control()).take(100).collect()
}
