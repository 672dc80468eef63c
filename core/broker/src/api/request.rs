//! A request as its handler gets it, and the forms of its answer. Does not own: which handler gets
//! it, and which rights it may ask for (`TABLE`).

use crate::node::Node;
use crate::security::quotas::{Quota, QuotaType};
use crate::shards::EMBEDDED_HOST;
use bytes::{Bytes, BytesMut};
use std::future::Future;
use std::sync::Arc;
use wellhead_net::{Frame, Peer, ServiceReply};
use wellhead_wire::headers::encode_response;
use wellhead_wire::{ApiKey, DecodeError, Message, Reader, Request, RequestHeader};

/// Answers one request. What must be ordered by arrival is done before it returns; what waits goes
/// into `RequestContext::later`.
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
    /// The name that the client gave itself; "" when it gave none.
    pub fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or("")
    }
    /// The client's address as Kafka prints it in group descriptions: `/127.0.0.1`.
    pub fn client_host(&self) -> String {
        // By TCP, too: such a member ends with this broker, whatever way it came.
        if self.peer.in_this_process() {
            EMBEDDED_HOST.to_owned()
        } else {
            format!("/{}", self.peer.host())
        }
    }
    pub(super) fn quota(&self, node: &Node, kind: QuotaType) -> Option<Quota> {
        node.quota(&self.peer, self.client_id(), kind)
    }
    /// The answer to this request.
    pub fn respond<M: Message>(&self, response: &M) -> ServiceReply {
        match encode_response(response, self.header.api_version, self.header.correlation_id) {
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
    /// Answers when `response` is there. The future is polled only once earlier answers of the
    /// connection were sent.
    pub fn respond_later<M: Message + 'static>(
        self,
        response: impl Future<Output = M> + Send + 'static,
    ) -> ServiceReply {
        ServiceReply::Later(Box::pin(self.respond_with(response)))
    }
    /// Answers with where things are, once this node is sure of that (`cluster::presence`).
    pub(super) fn respond_when_settled<M: Message + 'static>(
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
    /// As `later`, for what changes topics, groups or settings: a client that asks for more without
    /// waiting for the answer gets it as it is afterwards, as from Kafka.
    pub fn respond_exclusive<M: Message + 'static>(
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

/// A request's body, not read yet.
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
