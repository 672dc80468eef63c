//! Accepts and serves TCP connections: framing, response order and timeouts.

use super::connection_quotas::{self, ConnectionPermit};
use super::input::{ReceiveBuffer, ReceivedFrame};
use super::transport::Transport;
use super::{
    CloseReason, Endpoint, Peer, ServiceReply, Shared, Stage, has_capacity, head_reply, reached,
};
use crate::sendfile::Outgoing;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use wellhead_base::limits::READ_AHEAD_BYTES;
use wellhead_base::process::CloseOnFork;

pub(super) async fn accept_tcp(
    shared: Arc<Shared>,
    accepting: CloseOnFork<TcpListener>,
    listener: usize,
) {
    let mut stop = pin!(reached(&shared, Stage::Draining));
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => return,
            a = async {
                connection_quotas::wait_to_accept(&shared).await;
                accepting.io.accept().await
            } => a,
        };
        match accepted {
            Ok((stream, remote)) => {
                let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
                match ConnectionPermit::acquire(&shared, Some(remote.ip())) {
                    Ok(permit) => {
                        tokio::spawn(serve_tcp(shared.clone(), stream, remote, listener, permit));
                    }
                    Err(reason) => shared.disconnect_log.warn(&remote, reason),
                }
            }
            Err(e) => back_off(&e).await,
        }
    }
}

/// If `accept` ran out of descriptors or memory, waits for connections to close.
pub(super) async fn back_off(e: &io::Error) {
    use io::ErrorKind::{ConnectionAborted, ConnectionReset, Interrupted};
    if !matches!(e.kind(), ConnectionAborted | ConnectionReset | Interrupted) {
        tracing::warn!("cannot accept a connection: {e}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn serve_tcp(
    shared: Arc<Shared>,
    stream: TcpStream,
    remote: SocketAddr,
    listener: usize,
    permit: ConnectionPermit,
) {
    let Ok(local) = stream.local_addr() else { return };
    let accepted = std::time::Instant::now();
    let _ = stream.set_nodelay(true);
    // This fails only if the peer has already reset the connection.
    if wellhead_sys::prevent_sigpipe(&stream).is_err() {
        return;
    }
    let local = SocketAddr::new(local.ip().to_canonical(), local.port());
    let opened = tokio::select! {
        biased;
        opened = Transport::open(&shared, listener, stream) => opened,
        () = reached(&shared, Stage::Ended) => return,
    };
    let (mut transport, identity) = match opened {
        Ok(opened) => opened,
        Err(Some(why)) => return shared.disconnect_log.warn(&remote, &why),
        Err(None) => return,
    };
    let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
    let mut peer = Peer::new(id, Endpoint::Tcp(remote), Endpoint::Tcp(local), listener);
    peer.accepted = accepted;
    (peer.subject, peer.has_cluster_key) = (identity.subject, identity.has_cluster_key);
    peer.certificate_expires_s = transport.certificate_expires_s();
    serve_peer(&shared, peer, &mut transport).await;
    drop(permit);
}

pub(super) async fn serve_peer(shared: &Arc<Shared>, peer: Peer, transport: &mut Transport) {
    let peer = Arc::new(peer);
    shared.service.connected(&peer);
    // The socket stays open until the reason is logged.
    let reason = tokio::select! {
        biased;
        why = peer.closed() => CloseReason::Error(why.into()),
        end = TcpConnection::new(shared, &peer, transport).run() => end,
    };
    shared.service.disconnected(&peer);
    match reason {
        CloseReason::Normal => {}
        CloseReason::Error(why) => shared.disconnect_log.warn(&*peer, &why),
    }
}

struct TcpConnection<'a> {
    shared: &'a Arc<Shared>,
    peer: &'a Arc<Peer>,
    transport: &'a mut Transport,
    input: ReceiveBuffer,
    queue: VecDeque<ServiceReply>,
    out: Outgoing,
    last_frame: Instant,
}

impl<'a> TcpConnection<'a> {
    fn new(shared: &'a Arc<Shared>, peer: &'a Arc<Peer>, transport: &'a mut Transport) -> Self {
        Self {
            shared,
            peer,
            transport,
            input: ReceiveBuffer::new(),
            queue: VecDeque::new(),
            out: Outgoing::default(),
            last_frame: Instant::now(),
        }
    }

    async fn run(mut self) -> CloseReason {
        match self.serve().await {
            Ok(end) | Err(end) => end,
        }
    }

    async fn serve(&mut self) -> Result<CloseReason, CloseReason> {
        let options = &self.shared.options;
        let stall = options.idle.unwrap_or(Duration::from_secs(600));
        let mut draining = pin!(reached(self.shared, Stage::Draining));
        let mut ended = pin!(reached(self.shared, Stage::Ended));
        let mut alarm = pin!(tokio::time::sleep(options.partial_request_timeout));
        let mut stopping = false;

        loop {
            if !stopping {
                self.call_whole_frames()?;
            }
            self.gather_replies().await?;
            if !self.out.is_empty() {
                self.input.stop_clock();
                tokio::select! {
                    biased;
                    r = self.transport.write(&mut self.out, stall) => r?,
                    () = &mut ended => return Ok(CloseReason::Normal),
                }
                continue;
            }

            if matches!(self.queue.front(), Some(ServiceReply::Close(_))) {
                let Some(ServiceReply::Close(reason)) = self.queue.pop_front() else {
                    unreachable!("the front is Close")
                };
                return Err(CloseReason::Error(reason));
            }
            if stopping && self.queue.is_empty() {
                return Ok(CloseReason::Normal);
            }

            let room = has_capacity(&self.queue, options) && !stopping;
            if room {
                self.input.resume_clock();
            } else {
                self.input.stop_clock();
            }

            let head = self.queue.front_mut();
            let waiting = head.is_some();
            tokio::select! {
                biased;
                response = head_reply(head) => {
                    if let Some(front) = self.queue.front_mut() {
                        *front = response;
                    }
                }
                read = self.input.read(self.shared, self.transport), if room => if read? == 0 {
                    if self.input.buf.is_empty() {
                        return Ok(CloseReason::Normal);
                    }
                    let reason = "the peer disconnected in the middle of a request";
                    return Err(CloseReason::Error(reason.into()));
                },
                () = &mut draining, if !stopping => stopping = true,
                () = &mut ended => return Ok(CloseReason::Normal),
                () = &mut alarm => {
                    let next = self.check_deadlines(waiting)?;
                    alarm.as_mut().reset(next);
                }
            }
        }
    }

    /// Passes complete frames to the service, up to the in-flight limit.
    fn call_whole_frames(&mut self) -> Result<(), CloseReason> {
        while has_capacity(&self.queue, &self.shared.options) {
            let Some(frame) = self.input.take_frame(
                &self.shared.options,
                self.peer.bytes_max(self.shared.options.request_bytes_max),
            )?
            else {
                return Ok(());
            };
            self.last_frame = Instant::now();
            let response = match frame {
                ReceivedFrame::Whole(frame) => self.shared.service.call(self.peer, frame),
                ReceivedFrame::TooLarge(head, bytes) => self.shared.service.reject_oversize(
                    self.peer,
                    &head,
                    bytes,
                    self.shared.options.request_bytes_max,
                ),
            };
            (self.input.held, self.input.overdraft) = (None, None);
            let close = matches!(response, ServiceReply::Close(_));
            self.queue.push_back(response);
            if close {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Moves ready replies to the output, in order. Once one is ready, the following futures are
    /// polled too, so that the responses of a group commit share one write.
    async fn gather_replies(&mut self) -> Result<(), CloseReason> {
        while let Some(front) = self.queue.pop_front() {
            match front {
                ServiceReply::Now(frame) => self.out.push(frame)?,
                ServiceReply::NoResponse => {}
                ServiceReply::Last(frame, reason) => {
                    self.out.push(frame)?;
                    self.queue.push_front(ServiceReply::Close(reason));
                    break;
                }
                ServiceReply::Later(mut future) if !self.out.is_empty() => {
                    match poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await {
                        Poll::Ready(response) => self.queue.push_front(response),
                        Poll::Pending => {
                            self.queue.push_front(ServiceReply::Later(future));
                            break;
                        }
                    }
                }
                ServiceReply::Later(_) | ServiceReply::Exclusive(_) | ServiceReply::Close(_) => {
                    self.queue.push_front(front);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the time of the next check, or the reason to close the connection.
    fn check_deadlines(&mut self, waiting: bool) -> Result<Instant, CloseReason> {
        let options = &self.shared.options;
        if self.input.buf.is_empty() && self.input.buf.capacity() > READ_AHEAD_BYTES {
            // Free the buffer of large requests only here, so that it is reused while they keep
            // arriving.
            self.input.buf = BytesMut::new();
        }
        let now = Instant::now();
        if let Some(clock) = &self.input.clock {
            let limit = clock.limit(self.shared.starving.load(Ordering::Relaxed) > 0);
            if limit.is_some_and(|t| now >= t) {
                let (have, want) =
                    (self.input.buf.len(), self.input.declared().map_or(4, |n| 4 + i64::from(n)));
                return Err(CloseReason::Error(
                    format!("a request timed out after {have} of {want} bytes").into(),
                ));
            }
            // Another connection may start waiting for memory at any time.
            let soon = now + Duration::from_secs(1);
            return Ok(limit.map_or(soon, |t| t.clamp(now + Duration::from_millis(100), soon)));
        }
        match options.idle {
            Some(idle) if !waiting && now >= self.last_frame + idle => Err(CloseReason::Normal),
            Some(idle) => Ok((self.last_frame + idle)
                .clamp(now + Duration::from_millis(100), now + options.partial_request_timeout)),
            None => Ok(now + options.partial_request_timeout),
        }
    }
}
