//! The transport of statements to a cluster that stores queries.

use super::Admin;
use super::call::{AdminCall, outcome};
use crate::cluster::{BrokerConnection, RequestClass, Target};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::headers::encode_request_header;
use wellhead_wire::{EXTENSION_API_KEY, Reader, Writer};

impl Admin {
    /// Sends `body` to the extension of any node. It is never sent twice, so the outcome is unknown
    /// after `TRANSPORT` or `TIMED_OUT`. Not a stable interface: use `sql::Connection`.
    #[doc(hidden)]
    pub fn extension_request(&self, body: &[u8], timeout: Duration) -> Result<Vec<u8>> {
        self.run("sending a statement", timeout, |call| send(call, body.to_vec()))
    }

    /// Whether the broker stores and runs queries.
    #[doc(hidden)]
    pub fn has_extension(&self, timeout: Duration) -> Result<bool> {
        self.run("reading the broker's APIs", timeout, |mut call| async move {
            Ok(connect(&mut call).await?.versions.supports(EXTENSION_API_KEY))
        })
    }
}

async fn connect(call: &mut AdminCall) -> Result<Arc<BrokerConnection>> {
    let attempt = |call: AdminCall| async move {
        call.ensure_brokers().await?;
        call.bounded(call.cluster.connection(Target::Any, RequestClass::Control)).await
    };
    call.retry(attempt).await
}

pub(crate) async fn send(mut call: AdminCall, body: Vec<u8>) -> Result<Vec<u8>> {
    let connection = connect(&mut call).await?;
    if !connection.versions.supports(EXTENSION_API_KEY) {
        let reason = format!(
            "the broker at {} does not store tables or queries: that needs Wellhead with the \
             feature `pipelines`. Use CREATE TEMPORARY, or run the query in a streams application",
            connection.address
        );
        return Err(Error::new(Code::UNSUPPORTED_FEATURE, reason));
    }
    exchange(&call, &connection, (EXTENSION_API_KEY, "a statement"), &body).await
}

/// Sends a request of one of Wellhead's own APIs, and returns the response after its error code.
pub(super) async fn exchange(
    call: &AdminCall,
    connection: &BrokerConnection,
    (api_key, name): (i16, &'static str),
    body: &[u8],
) -> Result<Vec<u8>> {
    let cluster = &call.cluster;
    let (mut frame, id) = (Writer::with_capacity(64 + body.len()), cluster.correlation_id());
    encode_request_header(&mut frame, api_key, 0, id, Some(&cluster.cfg.client_id))
        .map_err(|e| Error::invalid_arg(e.to_string()))?;
    frame.raw(body);
    let sent = connection.call(vec![frame.into_bytes()]);
    let response = connection.await_response(call.remaining(), sent).await?;
    let mut reader = Reader::new(&response);
    let code = reader.i32().and_then(|_correlation_id| reader.i16());
    let code = code.map_err(|e| connection.decode_failed(name, &e))?;
    let payload = &response[reader.position()..];
    outcome(code, (code != 0).then(|| String::from_utf8_lossy(payload).into_owned()))?;
    Ok(payload.to_vec())
}
