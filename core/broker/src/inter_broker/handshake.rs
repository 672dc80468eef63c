//! Mutual authentication of nodes with the cluster secret, as a SASL mechanism. It does not depend
//! on clocks.
//!
//! ```text
//! SaslHandshake     WELLHEAD-NODE
//! SaslAuthenticate  hello: nonce, node, directory, cluster  -> the responder's hello
//! SaslAuthenticate  proof: the same, with an HMAC           -> the responder's proof
//! ```

use super::ClusterChannel;
use super::error::LinkError;
use super::secret::{HandshakeRole, Party, Secret, Token};
use super::secret_file;
use crate::local::LocalNode;
use bytes::Bytes;
use data_encoding::BASE64;
use wellhead_base::{Error, Result, TopicId};
use wellhead_net::{Connection, NetError, tls};
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use wellhead_wire::{Message, Request};

/// The name of our SASL mechanism.
pub const MECHANISM: &str = "WELLHEAD-NODE";
/// The client id of inter-broker requests.
pub(super) const CLIENT_ID: &str = "wellhead-node";
/// The key derivation label for inter-broker TLS.
pub(crate) const TLS_KEY: &str = "tls";
/// Raised when an older node would misread a message.
const VERSION: u8 = 1;
const HELLO: u8 = 0;
const PROOF: u8 = 1;
/// Nonce, node and directory.
const PARTY_BYTES: usize = 32 + 4 + 16;
const PROOF_BYTES: usize = 32;

/// A node's identity and secrets.
#[derive(Debug, Clone)]
pub struct NodeCredentials {
    pub secret: Secret,
    /// Also accepted from peers, while the secret is being rotated.
    pub alternate: Option<Secret>,
    /// The cluster's id.
    pub cluster: String,
    /// -1 for a joining node without an id.
    pub node: i32,
    /// The `directory.id` of the metadata directory.
    pub directory: TopicId,
}

impl NodeCredentials {
    /// Reads the node's secrets; None if it has none. Blocks on the disk.
    pub(crate) fn load(local: &LocalNode) -> Result<Option<NodeCredentials>> {
        let (disk, dir) = (&**local.metadata.disk(), local.dirs.metadata().0.path());
        let Some(secret) = secret_file::read(disk, dir)? else { return Ok(None) };
        Ok(Some(NodeCredentials {
            alternate: secret_file::alternate(disk, dir, &secret)?,
            secret,
            cluster: local.dirs.cluster_id().to_owned(),
            node: local.node_id(),
            directory: local.directory_id,
        }))
    }

    /// The holder of a token, which is not a node.
    pub(crate) fn guest(token: Token) -> NodeCredentials {
        let Token { secret, cluster } = token;
        NodeCredentials { secret, alternate: None, cluster, node: -1, directory: TopicId::ZERO }
    }

    pub(crate) fn accepted(&self) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.secret).chain(&self.alternate)
    }

    /// Encrypts `text` for the other nodes.
    pub(crate) fn seal(&self, purpose: &str, text: &str) -> Result<String> {
        let sealed = tls::seal(&self.secret.key(purpose), text.as_bytes());
        Ok(BASE64.encode(&sealed.map_err(Error::invalid_arg)?))
    }

    pub(crate) fn unseal(&self, purpose: &str, sealed: &str) -> Result<String> {
        let sealed = BASE64.decode(sealed.as_bytes()).unwrap_or_default();
        self.accepted()
            .find_map(|secret| String::from_utf8(tls::unseal(&secret.key(purpose), &sealed)?).ok())
            .ok_or_else(|| Error::invalid_arg("the message was encrypted with another secret"))
    }

    /// The inter-broker TLS configuration. It is cheap, so it is rebuilt for each connection.
    pub fn tls(&self) -> Result<tls::InterNodeTls, String> {
        let alternate = self.alternate.as_ref().map(|secret| secret.key(TLS_KEY));
        tls::InterNodeTls::accepting(
            &self.secret.key(TLS_KEY),
            alternate.as_ref().map(|key| &key[..]),
        )
    }

    fn party(&self, nonce: [u8; 32]) -> Party {
        Party { nonce, node: self.node, directory: self.directory }
    }
}

/// 32 cryptographically random bytes.
pub fn nonce() -> Result<[u8; 32], String> {
    let mut nonce = [0; 32];
    getrandom::fill(&mut nonce)
        .map(|()| nonce)
        .map_err(|e| format!("cannot get random bytes from the operating system: {e}"))
}

/// One message of the mechanism.
#[derive(Debug, PartialEq, Eq)]
struct HandshakeMessage<'a> {
    party: Party,
    /// None: a hello.
    proof: Option<&'a [u8]>,
    cluster: &'a str,
}

impl HandshakeMessage<'_> {
    fn write(&self) -> Bytes {
        let mut out = vec![VERSION, if self.proof.is_some() { PROOF } else { HELLO }];
        out.extend(self.party.nonce);
        out.extend(self.party.node.to_be_bytes());
        out.extend(self.party.directory.0);
        out.extend(self.proof.unwrap_or_default());
        out.extend(self.cluster.as_bytes());
        out.into()
    }
}

/// The error is for the operator of the sending node.
fn read(bytes: &[u8]) -> Result<HandshakeMessage<'_>, String> {
    let unreadable = || {
        "the handshake message is malformed: run the same version of Wellhead on all nodes"
            .to_owned()
    };
    let (&[version, kind], rest) = bytes.split_first_chunk::<2>().ok_or_else(unreadable)?;
    if version != VERSION {
        return Err(format!(
            "incompatible handshake versions ({version} on this node, {VERSION} on the remote \
             node): run the same version of Wellhead on all nodes"
        ));
    }
    let (party, rest) = rest.split_first_chunk::<PARTY_BYTES>().ok_or_else(unreadable)?;
    let (nonce, party) = party.split_first_chunk::<32>().ok_or_else(unreadable)?;
    let (node, directory) = party.split_first_chunk::<4>().ok_or_else(unreadable)?;
    let directory = TopicId(directory.try_into().map_err(|_| unreadable())?);
    let (proof, cluster) = match kind {
        HELLO => (None, rest),
        PROOF => rest
            .split_at_checked(PROOF_BYTES)
            .map(|(p, rest)| (Some(p), rest))
            .ok_or_else(unreadable)?,
        _ => return Err(unreadable()),
    };
    let cluster = std::str::from_utf8(cluster).map_err(|_| unreadable())?;
    Ok(HandshakeMessage {
        party: Party { nonce: *nonce, node: i32::from_be_bytes(*node), directory },
        proof,
        cluster,
    })
}

/// A peer that has proven that it knows the cluster secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthenticatedNode {
    /// -1 for a peer that may only ask to join.
    pub node: i32,
    pub directory: TopicId,
}

/// The responder's side. Returns the reply, and the peer once it is authenticated. `nonce` belongs
/// to the connection. The error is for the peer's operator.
pub fn respond(
    me: &NodeCredentials,
    nonce: [u8; 32],
    received: &[u8],
) -> Result<(Bytes, Option<AuthenticatedNode>), String> {
    let message = read(received)?;
    if message.cluster != me.cluster {
        return Err(format!(
            "this node belongs to cluster {}, but the remote node to cluster {}: use an \
             address of its own cluster, or the other cluster's token and an empty data \
             directory",
            sanitize(message.cluster),
            me.cluster
        ));
    }
    let (initiator, responder) = (message.party, me.party(nonce));
    let Some(proof) = message.proof else {
        return Ok((
            HandshakeMessage { party: responder, proof: None, cluster: &me.cluster }.write(),
            None,
        ));
    };
    let proven = |s: &&Secret| {
        s.verify(proof, &me.cluster, HandshakeRole::Initiator, &initiator, &responder)
    };
    let Some(secret) = me.accepted().find(proven) else {
        return Err(
            "this node's secret differs from the cluster's: get a new token with `wellhead \
             cluster token`, or copy cluster.secret from another node into its data directory"
                .into(),
        );
    };
    let proof = secret.prove(&me.cluster, HandshakeRole::Responder, &initiator, &responder);
    let mine =
        HandshakeMessage { party: responder, proof: Some(&proof), cluster: &me.cluster }.write();
    Ok((mine, Some(AuthenticatedNode { node: initiator.node, directory: initiator.directory })))
}

/// The cluster that the sender of this message claims to be a member of. Nothing proves the claim.
pub(crate) fn claimed_membership(message: &[u8]) -> Option<String> {
    read(message).ok().filter(|w| !w.party.directory.is_zero()).map(|w| sanitize(w.cluster))
}

/// Why a node without a secret refuses the handshake.
pub(crate) const NO_SECRET: &str = "the remote broker is not in a Wellhead cluster; to make it \
    the first node, run `wellhead cluster token` on its data directory";

/// Checks that the node id and directory id belong together or are both new. The error is for the
/// peer's operator.
pub fn check_directory(contact: &ClusterChannel, peer: AuthenticatedNode) -> Result<(), String> {
    let status = contact.quorum.status();
    // While a disk is being replaced, the quorum has both directories of the node.
    if status.members().any(|m| (m.node_id, m.directory_id) == (peer.node, peer.directory)) {
        return Ok(());
    }
    same_directory(
        status.voters.iter().chain(&status.learners).map(|m| (m.node_id, m.directory_id)),
        peer,
    )
}

fn same_directory(
    mut known: impl Iterator<Item = (i32, TopicId)>,
    peer: AuthenticatedNode,
) -> Result<(), String> {
    let Some((node, directory)) = known.find(|(n, d)| (*n == peer.node) != (*d == peer.directory))
    else {
        return Ok(());
    };
    if directory == peer.directory {
        return Err(format!(
            "this data directory belongs to node {node} of the cluster: start it with \
             node.id={node}"
        ));
    }
    Err(format!(
        "the cluster knows node {node} by another data directory ({directory}, and this one is \
         {}): start it with that one, or restart it with an empty directory",
        peer.directory
    ))
}

/// The initiator's side, on an unused connection. Uses correlation ids up to [`IDS_USED`].
pub async fn initiate(
    connection: &Connection,
    me: &NodeCredentials,
) -> Result<AuthenticatedNode, LinkError> {
    let at = connection.peer().to_owned();
    let rejected = |reason: &str| LinkError::Authentication(format!("{at}: {reason}"));
    let nonce = nonce().map_err(LinkError::Lost)?;
    let mine = me.party(nonce);

    let handshake =
        send(connection, 1, &SaslHandshakeRequest { mechanism: MECHANISM.into() }, 1).await?;
    if handshake.error_code != 0 {
        return Err(rejected(NO_SECRET));
    }
    let response = authenticate(
        connection,
        2,
        HandshakeMessage { party: mine, proof: None, cluster: &me.cluster },
    )
    .await?;
    let hello = read(&response).map_err(|e| rejected(&e))?;
    if hello.cluster != me.cluster || hello.proof.is_some() {
        return Err(rejected("unexpected handshake response"));
    }
    let theirs = hello.party;
    // Prevents a reflection attack.
    if theirs.nonce == mine.nonce {
        return Err(rejected("the peer echoed this node's handshake"));
    }
    let proof = me.secret.prove(&me.cluster, HandshakeRole::Initiator, &mine, &theirs);
    let response = authenticate(
        connection,
        3,
        HandshakeMessage { party: mine, proof: Some(&proof), cluster: &me.cluster },
    )
    .await?;
    let proof = read(&response).map_err(|e| rejected(&e))?;
    let proven = proof.party == theirs
        && me.secret.verify(
            proof.proof.unwrap_or_default(),
            &me.cluster,
            HandshakeRole::Responder,
            &mine,
            &theirs,
        );
    if !proven {
        return Err(rejected(
            "the peer cannot prove that it is a node of this cluster: a different service may be \
             listening there",
        ));
    }
    Ok(AuthenticatedNode { node: theirs.node, directory: theirs.directory })
}

/// The highest correlation id of [`initiate`].
pub const IDS_USED: i32 = 3;

async fn authenticate(
    connection: &Connection,
    id: i32,
    message: HandshakeMessage<'_>,
) -> Result<Bytes, LinkError> {
    let response =
        send(connection, id, &SaslAuthenticateRequest { auth_bytes: message.write() }, 2).await?;
    if response.error_code != 0 {
        let reason = response.error_message.unwrap_or_default();
        return Err(LinkError::Authentication(format!(
            "{}: {}",
            connection.peer(),
            sanitize(&reason)
        )));
    }
    Ok(response.auth_bytes)
}

async fn send<R: Request>(
    connection: &Connection,
    id: i32,
    request: &R,
    version: i16,
) -> Result<R::Response, LinkError> {
    let at = connection.peer();
    let unreadable = |e: String| {
        LinkError::Authentication(format!("{at}: the peer does not use the Kafka protocol: {e}"))
    };
    let frame = encode_request(request, version, id, Some(CLIENT_ID))
        .map_err(|e| unreadable(e.to_string()))?;
    let response = connection.call(vec![frame]).await.map_err(|e| match e {
        // A broker that does not know the request also closes the connection.
        NetError::Closed => LinkError::Lost(format!(
            "{at}: the connection closed during the handshake: the node is stopping or runs \
             another version"
        )),
        e => LinkError::Lost(format!("{at}: {e}")),
    })?;
    decode_response::<R::Response>(&response, version)
        .map(|(_, m)| m)
        .map_err(|e| unreadable(format!("{}: {e}", <R::Response as Message>::NAME)))
}

/// Makes an unauthenticated peer's text safe to log.
fn sanitize(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).take(400).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn me(node: i32, secret: u8, cluster: &str) -> NodeCredentials {
        NodeCredentials {
            secret: Secret::new([secret; 32]),
            alternate: None,
            cluster: cluster.into(),
            node,
            directory: TopicId([node as u8; 16]),
        }
    }
    fn say(me: &NodeCredentials, proof: Option<&[u8]>) -> Bytes {
        HandshakeMessage { party: me.party([1; 32]), proof, cluster: &me.cluster }.write()
    }

    #[test]
    fn only_the_cluster_secret_authenticates() {
        let (initiator, responder) = (me(1, 7, "c"), me(2, 7, "c"));
        let nonce = [2; 32];
        let (hello, peer) = respond(&responder, nonce, &say(&initiator, None)).unwrap();
        assert_eq!((read(&hello).unwrap().party, peer), (responder.party(nonce), None));
        let proof = |of: &NodeCredentials| {
            of.secret.prove(
                &of.cluster,
                HandshakeRole::Initiator,
                &of.party([1; 32]),
                &responder.party(nonce),
            )
        };
        let (_, peer) =
            respond(&responder, nonce, &say(&initiator, Some(&proof(&initiator)))).unwrap();
        assert_eq!(peer, Some(AuthenticatedNode { node: 1, directory: TopicId([1; 16]) }));

        let refused = |message: &[u8]| respond(&responder, nonce, message).unwrap_err();
        let other = me(1, 8, "c");
        assert!(refused(&say(&other, Some(&proof(&other)))).contains("secret differs"));
        assert!(refused(&say(&me(1, 7, "d"), None)).contains("belongs to cluster d"));
        let mut later = say(&initiator, None).to_vec();
        later[0] = 2;
        assert!(refused(&later).contains("same version"));
        // A proof for another connection.
        assert!(
            respond(&responder, [3; 32], &say(&initiator, Some(&proof(&initiator))))
                .unwrap_err()
                .contains("secret differs")
        );
    }

    #[test]
    fn malformed_messages_are_rejected() {
        let (initiator, responder) = (me(1, 7, "c"), me(2, 7, "c"));
        let whole = say(&initiator, Some(&[9; 32]));
        for n in 0..whole.len() {
            assert!(respond(&responder, [2; 32], &whole[..n]).is_err(), "{n} bytes");
        }
        for bytes in [&b""[..], &[1], &[1, 7], &[1; 300], &[0xff; 300]] {
            assert!(respond(&responder, [2; 32], bytes).is_err());
        }
    }

    #[test]
    fn a_directory_and_its_node_belong_together() {
        let known = || [(1, TopicId([1; 16])), (2, TopicId([2; 16]))].into_iter();
        let peer =
            |node, directory| AuthenticatedNode { node, directory: TopicId([directory; 16]) };
        assert_eq!(same_directory(known(), peer(1, 1)), Ok(()));
        assert_eq!(same_directory(known(), peer(3, 3)), Ok(()));
        assert!(same_directory(known(), peer(3, 1)).unwrap_err().contains("node.id=1"));
        assert!(
            same_directory(known(), peer(2, 9)).unwrap_err().contains("another data directory")
        );
    }
}
