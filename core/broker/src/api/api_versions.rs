//! ApiVersions. A request with an unsupported version gets a version 0 response, which every client
//! can parse.

use super::request::{RequestBody, RequestContext};
use super::{Audience, TABLE};
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_net::{ClientSoftware, Frame, ServiceReply};
use wellhead_state::image::WELLHEAD_VERSION;
use wellhead_wire::event_store::ERASURE_VERSION;
use wellhead_wire::headers::encode_response;
use wellhead_wire::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};
use wellhead_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wellhead_wire::{DecodeError, EXTENSION_API_KEY, RANGE_DIGESTS_API_KEY, RESTORE_API_KEY};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ApiVersionsRequest = body.decode(&context)?;
    let valid = context.version() < 3
        || name_valid(&request.client_software_name)
            && name_valid(&request.client_software_version);
    let code = if valid { Code::NONE } else { Code::INVALID_REQUEST };

    tracing::debug!(
        peer = %context.peer,
        client = context.client_id(),
        software = request.client_software_name,
        version = request.client_software_version,
        "client"
    );

    let mut response = response(code, node.is_cluster_peer(&context.peer));
    if code.is_ok() {
        if let Some(cluster) = node.cluster() {
            cluster.client_connected(context.peer.id);
        }
        if let Some(software) = software(&request) {
            let _ = context.peer.software.set(software);
        }

        // Other clients may index an array by API key.
        if software(&request) == Some(ClientSoftware::Wellhead) {
            let extension = node.extension.get().map(|_| EXTENSION_API_KEY);
            let own = extension.into_iter().chain([RANGE_DIGESTS_API_KEY, RESTORE_API_KEY]);
            let by_key = super::event_store::API_KEYS.map(|key| (key, ERASURE_VERSION));
            for (api_key, max_version) in own.map(|key| (key, 0)).chain(by_key) {
                response.api_keys.push(ApiVersion { api_key, min_version: 0, max_version });
            }
        }

        let features = node.metadata.image().features();
        response.finalized_features_epoch = node.metadata.offset();
        for f in features {
            let is_listed = if f.name == WELLHEAD_VERSION.0 {
                node.member() || software(&request) == Some(ClientSoftware::Wellhead)
            } else {
                f.level > 0
            };
            // Older clients reject a level of 0 (KAFKA-17011).
            response.supported_features.extend(is_listed.then(|| SupportedFeatureKey {
                name: f.name.into(),
                min_version: f.min.max(1),
                max_version: f.max,
            }));
            response.finalized_features.extend((is_listed && f.level > 0).then(|| {
                FinalizedFeatureKey {
                    name: f.name.into(),
                    max_version_level: f.level,
                    min_version_level: f.level,
                }
            }));
        }
    }

    Ok(context.respond(&response))
}

fn software(request: &ApiVersionsRequest) -> Option<ClientSoftware> {
    let (name, version) = (&request.client_software_name, &request.client_software_version);
    // "librdkafka", or "confluent-kafka-python" in version "2.16.1-rdkafka-2.16.0".
    if name.contains("rdkafka") || version.contains("rdkafka") {
        return Some(ClientSoftware::Librdkafka);
    }
    (name == "wellhead").then_some(ClientSoftware::Wellhead)
}

/// The response to an unsupported version.
pub(super) fn unsupported(context: RequestContext) -> ServiceReply {
    match encode_response(
        &response(Code::UNSUPPORTED_VERSION, false),
        0,
        context.header.correlation_id,
    ) {
        Ok(bytes) => ServiceReply::Now(Frame::from(bytes)),
        Err(e) => {
            ServiceReply::Close(format!("cannot encode the ApiVersions response: {e}").into())
        }
    }
}

/// Inter-broker APIs are listed only for other nodes.
fn response(code: Code, to_a_node: bool) -> ApiVersionsResponse {
    let api_keys = TABLE
        .iter()
        .filter(|row| row.audience == Audience::Clients || to_a_node)
        .map(|row| {
            let api = row.key.api();
            ApiVersion {
                api_key: row.key as i16,
                min_version: api.advertised_min(),
                max_version: api.max,
            }
        })
        .collect();
    ApiVersionsResponse { error_code: code.get(), api_keys, ..ApiVersionsResponse::default() }
}

/// Kafka's rule for a client's software name and version: letters, digits, `-` and `.`, beginning
/// and ending with a letter or digit.
fn name_valid(s: &str) -> bool {
    let b = s.as_bytes();
    let word = |c: &u8| c.is_ascii_alphanumeric();
    b.first().is_some_and(word)
        && b.last().is_some_and(word)
        && b.iter().all(|c| word(c) || matches!(c, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::name_valid;

    #[test]
    fn software_names_are_kafkas() {
        for good in ["librdkafka", "2.16.0", "a", "kafka-python", "confluent-kafka-python-2.1"] {
            assert!(name_valid(good), "{good}");
        }
        for bad in ["", "-a", "a.", "a b", "ä"] {
            assert!(!name_valid(bad), "{bad}");
        }
    }
}
