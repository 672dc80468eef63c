//! A client's framed connection to one node. It closes when the node stops, and the outcome of
//! in-flight requests is then unknown.

use bytes::Bytes;
use wellhead_net::in_process::ClientEnd;
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};

pub struct ClientConnection {
    pub slot: usize,
    end: ClientEnd,
    next_id: i32,
}

pub enum Received {
    Nothing,
    Response(Bytes),
    /// The connection has ended.
    Closed,
}

impl ClientConnection {
    pub fn new(slot: usize, end: ClientEnd) -> Self {
        Self { slot, end, next_id: 1 }
    }
    /// False: the node took nothing, and the connection is of no use any more.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<bool, String> {
        self.next_id += 1;
        let frame = encode_request(request, version, self.next_id, Some("client"))
            .map_err(|e| format!("a request: {e}"))?;
        Ok(self.end.requests.try_send(frame).is_ok())
    }
    /// The next answer, in the order of the requests.
    pub fn answer(&mut self) -> Result<Received, String> {
        use tokio::sync::mpsc::error::TryRecvError;
        match self.end.responses.try_recv() {
            Ok(frame) => {
                frame.into_bytes().map(Received::Response).map_err(|e| format!("an answer: {e}"))
            }
            Err(TryRecvError::Empty) => Ok(Received::Nothing),
            Err(TryRecvError::Disconnected) => Ok(Received::Closed),
        }
    }
}

pub fn decode<R: Request>(bytes: &Bytes, version: i16) -> Result<R::Response, String> {
    decode_response::<R::Response>(bytes, version)
        .map(|r| r.1)
        .map_err(|e| format!("a response cannot be read: {e}"))
}
