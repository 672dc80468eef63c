//! BrokerRegistration (inter-broker). The response has no error message, so the controller logs why
//! it rejects a broker.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::controller::BrokerRegistration;
use wellhead_state::image::{Decision, Endpoint, FeatureRange};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: BrokerRegistrationRequest = body.decode(&context)?;
    let id = request.broker_id;
    let cluster = match Cluster::for_node(node, &context.peer, id) {
        Ok(cluster) => cluster,
        Err(e) => return Ok(context.respond(&response(Err(e)))),
    };
    let mut new = registration(request);
    let is_kafka_broker = context.peer.node.get().is_none();
    if is_kafka_broker {
        new.features.push(FeatureRange::apache_kafka_marker());
    }
    Ok(context.respond_later(async move {
        let done = cluster.decide(move |controller, at, image, _| {
            let decision = match too_many_directories(&new).filter(|_| is_kafka_broker) {
                Some(e) => Decision { records: Vec::new(), response: Err(e) },
                None => controller.register(at, image, new),
            };
            if let Err(e) = &decision.response
                && controller.is_new_rejection(id, e)
            {
                tracing::warn!("broker {id} is not registered: {}", e.message());
            }
            decision
        });
        response(done.await.and_then(|r| r))
    }))
}

/// Apache Kafka brokers with several log directories are untested, so they are rejected.
fn too_many_directories(new: &BrokerRegistration) -> Option<Error> {
    let n = new.directories.len();
    let reason = || {
        format!(
            "it has {n} data directories, but an Apache Kafka broker can join only with one: \
             change its log.dirs"
        )
    };
    (n != 1).then(|| Error::new(Code::INVALID_REGISTRATION, reason()))
}

fn registration(r: BrokerRegistrationRequest) -> BrokerRegistration {
    let endpoints = r.listeners.into_iter().map(|l| Endpoint {
        listener: l.name,
        host: l.host,
        port: l.port,
        protocol: l.security_protocol,
    });
    let features = r.features.into_iter().map(|f| FeatureRange {
        feature: f.name,
        min: f.min_supported_version,
        max: f.max_supported_version,
    });
    BrokerRegistration {
        cluster_id: r.cluster_id,
        id: r.broker_id,
        incarnation: r.incarnation_id,
        endpoints: endpoints.collect(),
        features: features.collect(),
        rack: r.rack,
        directories: r.log_dirs,
        previous_epoch: r.previous_broker_epoch,
    }
}

fn response(done: Result<i64, Error>) -> BrokerRegistrationResponse {
    match done {
        Ok(broker_epoch) => {
            BrokerRegistrationResponse { broker_epoch, ..BrokerRegistrationResponse::default() }
        }
        Err(e) => BrokerRegistrationResponse {
            error_code: wire_code(&e).get(),
            broker_epoch: -1,
            throttle_time_ms: 0,
        },
    }
}
