//! The APIs of share groups (KIP-932), except those for membership.

pub(super) mod acknowledge;
pub(super) mod alter_offsets;
pub(super) mod describe_offsets;
pub(super) mod fetch;
mod fetch_response;
mod member_request;
pub(super) mod state;

use crate::node::Node;
use wellhead_base::{Error, Result};
use wellhead_state::image::GroupProtocol;

pub(super) fn check_enabled(node: &Node) -> Result<()> {
    node.metadata.image().check_group_protocol(GroupProtocol::Share)
}

/// A response's error code and message.
fn error_fields(error: Option<&Error>) -> (i16, Option<String>) {
    error.map_or((0, None), |e| (e.code.get(), Some(e.message().to_owned())))
}
