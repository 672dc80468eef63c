//! Who asks by HTTP, and the certificate that he is shown: users log in there with the passwords
//! that they have for Kafka's protocol, by HTTP's Basic; where nobody logs in, a client is who its
//! certificate says. Does not own: what is answered (`registry`, `admin`).

use crate::http::Client;
use crate::listeners::Listener;
use crate::node::Node;
use crate::security::Door;
use crate::security::rights::{Need, Rights};
use hyper::Request;
use hyper::header::AUTHORIZATION;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_auth::{Principal, basic};
use wellhead_net::tls;

const NEEDS: &[Need] = &[(Operation::Read, Kind::Topic), (Operation::Write, Kind::Topic)];

/// The certificate to show now.
type Shown = Box<dyn Fn() -> Option<tls::Server> + Send + Sync>;

impl Node {
    /// That of the first listener with TLS; None where this one speaks plain HTTP.
    pub(crate) fn certificate_of(self: &Arc<Self>, listener: &Listener) -> Option<Shown> {
        let node = self.clone();
        listener
            .protocol
            .tls
            .then(|| -> Shown { Box::new(move || node.config.doors.iter().find_map(Door::tls)) })
    }
}

/// What he may do with topics, or what to tell him. Whoever says nothing is told how to say it, and
/// has not failed.
pub(crate) async fn let_in<B>(
    node: &Arc<Node>,
    request: &Request<B>,
    guarded: bool,
) -> Result<Rights, &'static str> {
    let client = request.extensions().get::<Client>();
    let from = client.map(|c| c.address);
    let rights = |who| Ok(node.config.authorizer.rights_of(&node.metadata, who, from, NEEDS));
    if !guarded {
        // As at the listener whose certificate was shown.
        let door = node.config.doors.iter().find(|door| door.tls().is_some());
        let named = door.zip(client.and_then(|c| c.subject.as_ref()));
        let user = named.map(|(door, subject)| Principal::user(&door.rules.apply(subject)));
        return rights(user.unwrap_or_else(Principal::anonymous));
    }
    let said = request
        .headers()
        .get(AUTHORIZATION)
        .ok_or("log in with a user of this node, by HTTP's Basic authentication")?;
    let words = said.to_str().ok().and_then(basic::read);
    let who =
        super::by_basic(node, from, words).await.ok_or("the name or the password is wrong")?;
    rights(who)
}
