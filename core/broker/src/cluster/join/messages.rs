//! The join protocol. Its messages are JSON: they are rare, and nodes of different releases read
//! them. Names on the wire never change, and new fields have defaults.

use crate::cluster::rotation::Phase;
use crate::config::Config;
use crate::inter_broker::links::{ConnectionPool, LinkError, address, encode_listener_name};
use crate::network::listeners::AdvertisedEndpoint;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead_base::TopicId;
use wellhead_net::Address;
use wellhead_quorum::Member;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "kebab-case")]
pub(crate) enum JoinRequest {
    /// An empty directory asks for a node id.
    #[serde(rename = "who")]
    AssignId {
        /// Its `node.id`, if that is set.
        node: Option<i32>,
        /// The id that it would like if that is free: its position in the seed list.
        preferred: Option<i32>,
        /// Its inter-broker listeners.
        #[serde(default)]
        spots: Vec<AdvertisedEndpoint>,
    },
    #[serde(rename = "let-in")]
    Admit(Applicant),
    /// Asks which process answers here.
    Identify,
    /// Asks for the cluster CA. With `create`, a node that has none generates it.
    GetCa { create: bool },
    /// Asks for the members, and whether a rotation of the secret is under way.
    RotationStatus,
    /// One phase of a rotation. The new `secret` is encrypted.
    Rotate { phase: Phase, secret: String },
}

/// A node that listens and asks to be a member of the quorum.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Applicant {
    pub node: i32,
    pub directory: String,
    pub spots: Vec<AdvertisedEndpoint>,
    pub inter_broker_listener: Option<String>,
    /// Identifies the process. Release 2 sends none.
    pub incarnation: Option<String>,
    /// The directory has been a member before.
    #[serde(default)]
    pub returning: bool,
    /// See [`shared_settings`].
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// Addresses of members that are not in the metadata yet, by directory id.
pub(crate) type AddressChanges = BTreeMap<String, Vec<AdvertisedEndpoint>>;

/// An empty seed that could found the cluster. The lowest one does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Candidate {
    pub node: i32,
    pub incarnation: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "told", rename_all = "kebab-case")]
pub(crate) enum JoinResponse {
    #[serde(rename = "you")]
    Assigned { cluster: String, node: i32 },
    /// `spots` are the applicant's listeners with their hosts filled in; `remark` is a warning.
    #[serde(rename = "in")]
    Admitted { spots: Vec<AdvertisedEndpoint>, remark: Option<String> },
    /// The controller is at `spots`.
    #[serde(rename = "ask")]
    Redirect {
        spots: Vec<AdvertisedEndpoint>,
        #[serde(default)]
        moved: AddressChanges,
    },
    Wait {
        why: String,
        #[serde(default)]
        moved: AddressChanges,
    },
    #[serde(rename = "no")]
    Refused {
        why: String,
        /// Retrying cannot help, so the node stops.
        #[serde(default)]
        fatal: bool,
    },
    /// The answer of an open node to `Identify`.
    Running { incarnation: String },
    /// The answer of an empty node to any request. `node` is None until it has found itself in its
    /// seed list, and `vote` until all of its seeds have answered that they are empty.
    Empty { node: Option<i32>, vote: Option<Candidate> },
    /// The CA's key and certificate, encrypted; None if the node has none.
    Ca { sealed: Option<(String, String)> },
    /// The answer to `RotationStatus` and `Rotate`.
    Rotation { node: i32, under_way: bool, members: Vec<(i32, Vec<AdvertisedEndpoint>)> },
}

impl JoinRequest {
    pub async fn send(
        &self,
        links: &ConnectionPool,
        to: &Address,
    ) -> Result<JoinResponse, LinkError> {
        let request = serde_json::to_vec(self).expect("all map keys are strings");
        let response = links.join(std::slice::from_ref(to), request.into()).await?;
        serde_json::from_slice(&response).map_err(|e| {
            LinkError::Authentication(format!("{to}: this version cannot read the response: {e}"))
        })
    }
}

impl JoinResponse {
    pub fn wait(reason: impl Into<String>) -> Self {
        Self::Wait { why: reason.into(), moved: AddressChanges::new() }
    }
    pub fn refused(reason: impl Into<String>) -> Self {
        Self::Refused { why: reason.into(), fatal: false }
    }
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("all map keys are strings").into()
    }
}

/// Properties that should be equal on all nodes, because the current controller's value applies.
pub(crate) fn shared_settings(config: &Config) -> BTreeMap<String, String> {
    let mut settings: BTreeMap<String, String> =
        ["wellhead.voters", "default.replication.factor", "offsets.topic.num.partitions"]
            .map(|name| (name.to_owned(), config.text(name)))
            .into();
    // Unless it is set, it grows with the cluster.
    let name = "offsets.topic.replication.factor";
    settings.insert(name.to_owned(), config.given(name).unwrap_or("unset").to_owned());
    settings
}

/// The listeners that other nodes connect to: the one of this name, or else all.
pub(crate) fn inter_broker<'a>(
    endpoints: &'a [AdvertisedEndpoint],
    name: Option<&str>,
) -> &'a [AdvertisedEndpoint] {
    endpoints.iter().find(|s| Some(&*s.listener) == name).map_or(endpoints, std::slice::from_ref)
}

pub(crate) fn addresses(endpoints: &[AdvertisedEndpoint]) -> Vec<Address> {
    endpoints.iter().filter_map(|s| Some(address(s.host.as_deref()?, s.port, s.tls()))).collect()
}

/// The member that a node with these listeners is.
pub(crate) fn member(
    node_id: i32,
    directory_id: TopicId,
    endpoints: &[AdvertisedEndpoint],
) -> Member {
    let addresses = endpoints.iter().filter_map(|s| {
        Some(wellhead_quorum::Address {
            listener: encode_listener_name(&s.listener, s.tls()),
            host: s.host.clone()?,
            port: s.port,
        })
    });
    Member { node_id, directory_id, addresses: addresses.collect() }
}
