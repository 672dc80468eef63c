//! What the heartbeats of consumer, share and streams groups have in common.

use super::codes::default_message;
use super::request::RequestContext;
use crate::node::Node;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error};
use wellhead_state::group::MemberClient;
use wellhead_state::image::GroupProtocol;

/// Checks that the protocol is enabled, and that the sender may read the group and describe the
/// topics.
pub(super) fn admit<'a>(
    node: &Node,
    context: &RequestContext,
    protocol: GroupProtocol,
    group_id: &str,
    topics: impl IntoIterator<Item = &'a String>,
) -> Result<MemberClient, Error> {
    check_protocol(node, protocol)?;
    let authorizer = context.authorizer(node);
    authorizer.group(Operation::Read, group_id).map_err(error)?;
    topics.into_iter().try_for_each(|t| authorizer.topic(Operation::Describe, t)).map_err(error)?;
    Ok(MemberClient { id: context.client_id().to_owned(), host: context.client_host(node) })
}

/// UNSUPPORTED_VERSION is fatal to a client, so a node with stale metadata must not send it.
pub(super) fn check_protocol(node: &Node, protocol: GroupProtocol) -> Result<(), Error> {
    let image = node.metadata.image();
    let result = image.check_group_protocol(protocol);
    result.map_err(|e| if node.is_current(&image) { e } else { error(Code::NOT_COORDINATOR) })
}

pub(super) fn error(code: Code) -> Error {
    Error::new(code, default_message(code))
}
