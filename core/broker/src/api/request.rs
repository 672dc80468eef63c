//! A request as its handler sees it, and the ways to respond.

use crate::node::Node;
use crate::security::quotas::{Quota, QuotaType};
use bytes::{Bytes, BytesMut};
use std::future::Future;
use std::sync::Arc;
use wellhead_net::{Frame, Peer, ServiceReply};
use wellhead_state::group::host;
use wellhead_wire::headers::encode_response;
use wellhead_wire::{ApiKey, DecodeError, EncodeError, Message, Reader, Request, RequestHeader};

/// Handles one request. Work that depends on arrival order must be done before it returns; waits
/// belong in [`RequestContext::respond_later`].
pub type Handler = fn(&Arc<Node>, RequestContext, RequestBody) -> Result<ServiceReply, DecodeError>;

/// A request's header and its connection.
#[derive(Debug, Clone)]
pub struct RequestContext {
    pub header: RequestHeader,
    pub peer: Arc<Peer>,
}

impl RequestContext {
    pub fn version(&self) -> i16 {
        self.header.api_version
    }
    /// Empty if the client sent none.
    pub fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or("")
    }
    /// The client's address as Kafka prints it in group descriptions: `/127.0.0.1`.
    pub fn client_host(&self, node: &Node) -> String {
        // A client in this process dies with the broker, even if it connects over TCP.
        if self.peer.in_this_process() {
            let process = node.membership.processes.own_with_clients().filter(|_| !node.member());
            process.map_or_else(|| host::EMBEDDED.to_owned(), host::embedded)
        } else if let Some(process) = self.peer.attached_process {
            host::attached(process)
        } else {
            format!("/{}", self.peer.host())
        }
    }
    pub(super) fn quota(&self, node: &Node, kind: QuotaType) -> Option<Quota> {
        node.quota(&self.peer, self.client_id(), kind)
    }
    pub fn respond<M: Message>(&self, response: &M) -> ServiceReply {
        self.respond_encoded(encode_response(response, self.version(), self.header.correlation_id))
    }
    /// Not generic, so that it is compiled once.
    fn respond_encoded(&self, encoded: Result<Bytes, EncodeError>) -> ServiceReply {
        match encoded {
            Ok(bytes) => ServiceReply::Now(Frame::from(bytes)),
            Err(e) => {
                let api = ApiKey::from_i16(self.header.api_key).map_or("?", ApiKey::name);
                tracing::error!(
                    api,
                    version = self.header.api_version,
                    "a response cannot be encoded: {e}"
                );
                ServiceReply::Close(
                    format!(
                        "the response of {api} v{} cannot be encoded: {e}",
                        self.header.api_version
                    )
                    .into(),
                )
            }
        }
    }
    /// For the APIs outside Kafka's range.
    pub(super) fn respond_raw(&self, body: Bytes) -> ServiceReply {
        let header = Bytes::copy_from_slice(&self.header.correlation_id.to_be_bytes());
        ServiceReply::Now(Frame(vec![header.into(), body.into()]))
    }
    /// The future is polled only after the connection's earlier responses have been sent.
    pub fn respond_later<M: Message>(
        self,
        response: impl Future<Output = M> + Send + 'static,
    ) -> ServiceReply {
        ServiceReply::Later(Box::pin(self.respond_with(response)))
    }
    /// Waits briefly if a failover or this node's registration is pending (`cluster::liveness`).
    pub(super) fn respond_when_settled<M: Message>(
        self,
        node: &Arc<Node>,
        response: impl FnOnce(&Arc<Node>, &RequestContext) -> M + Send + 'static,
    ) -> ServiceReply {
        let Some(cluster) = node.cluster().filter(|c| c.metadata_unsettled()).cloned() else {
            return self.respond(&response(node, &self));
        };
        let (node, context) = (node.clone(), self.clone());
        self.respond_later(async move {
            cluster.wait_until_settled().await;
            response(&node, &context)
        })
    }
    /// Also blocks the connection's next requests, so that they see this one's changes, as in
    /// Kafka.
    pub fn respond_exclusive<M: Message>(
        self,
        response: impl Future<Output = M> + Send + 'static,
    ) -> ServiceReply {
        ServiceReply::Exclusive(Box::pin(self.respond_with(response)))
    }
    async fn respond_with<M: Message>(self, response: impl Future<Output = M>) -> ServiceReply {
        let response = response.await;
        self.respond(&response)
    }
}

/// An undecoded request body.
pub struct RequestBody {
    pub(super) frame: BytesMut,
    pub(super) start: usize,
}

impl RequestBody {
    /// Reads it as `R`; `bytes` fields share the frame.
    pub fn decode<R: Request>(self, context: &RequestContext) -> Result<R, DecodeError> {
        let bytes: Bytes = self.frame.freeze().slice(self.start..);
        R::decode(&mut Reader::new(&bytes).of_request(), context.header.api_version)
    }
    /// The whole frame, and where the body begins in it.
    pub(super) fn into_parts(self) -> (BytesMut, usize) {
        (self.frame, self.start)
    }
    /// The same, to be shared.
    pub(super) fn frozen(self) -> (Bytes, usize) {
        (self.frame.freeze(), self.start)
    }
    pub(super) fn of(frame: Bytes, start: usize) -> RequestBody {
        RequestBody {
            frame: frame.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..])),
            start,
        }
    }
}
