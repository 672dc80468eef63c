//! Connections by TCP: accepting them, and for each the reading of frames, the order of answers and
//! the deadlines.

use super::input::{Came, Input};
use super::places::{self, Place};
use super::wire::Wire;
use super::{Answer, End, Endpoint, Peer, Shared, Stage, has_room, head_answer, reached};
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

pub(super) async fn accept_tcp(shared: Arc<Shared>, accepting: CloseOnFork<TcpListener>, listener: usize) {
    let mut stop = pin!(reached(&shared, Stage::Draining));
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stop => return,
            a = async {
                places::turn(&shared).await;
                accepting.io.accept().await
            } => a,
        };
        match accepted {
            Ok((stream, remote)) => {
                let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
                match Place::take(&shared, Some(remote.ip())) {
                    Ok(place) => {
                        tokio::spawn(serve_tcp(shared.clone(), stream, remote, listener, place));
                    }
                    Err(why) => shared.complaints.say(&remote, why),
                }
            }
            Err(e) => {
                // Out of descriptors or memory: connections that end give some back, so wait
                // instead of spinning.
                if !matches!(
                    e.kind(),
                    io::ErrorKind::ConnectionAborted
                        | io::ErrorKind::ConnectionReset
                        | io::ErrorKind::Interrupted
                ) {
                    tracing::warn!("cannot accept a connection: {e}");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        }
    }
}

async fn serve_tcp(
    shared: Arc<Shared>,
    stream: TcpStream,
    remote: SocketAddr,
    listener: usize,
    place: Place,
) {
    let Ok(local) = stream.local_addr() else { return };
    let accepted = std::time::Instant::now();
    let _ = stream.set_nodelay(true);
    let local = SocketAddr::new(local.ip().to_canonical(), local.port());
    let opened = tokio::select! {
        biased;
        opened = Wire::open(&shared, listener, stream) => opened,
        () = reached(&shared, Stage::Ended) => return,
    };
    let (mut wire, shown) = match opened {
        Ok(opened) => opened,
        Err(Some(why)) => return shared.complaints.say(&remote, &why),
        Err(None) => return,
    };
    let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
    let mut peer = Peer::new(id, Endpoint::Tcp(remote), Endpoint::Tcp(local), listener);
    peer.accepted = accepted;
    (peer.subject, peer.key_of_nodes) = (shown.subject, shown.key_of_nodes);
    peer.certificate_expires_s = wire.certificate_expires_s();
    let peer = Arc::new(peer);
    shared.service.connected(&peer);
    // The socket closes when what there is to say of it has been said.
    let reason = tokio::select! {
        biased;
        why = peer.closed() => End::Complaint(why.into()),
        end = TcpConnection::new(&shared, &peer, &mut wire).run() => end,
    };
    shared.service.disconnected(&peer);
    match reason {
        End::Quiet => {}
        End::Complaint(why) => shared.complaints.say(&*peer, &why),
    }
    drop(place);
}

struct TcpConnection<'a> {
    shared: &'a Arc<Shared>,
    peer: &'a Arc<Peer>,
    wire: &'a mut Wire,
    input: Input,
    queue: VecDeque<Answer>,
    out: Outgoing,
    last_frame: Instant,
}

impl<'a> TcpConnection<'a> {
    fn new(shared: &'a Arc<Shared>, peer: &'a Arc<Peer>, wire: &'a mut Wire) -> Self {
        Self {
            shared,
            peer,
            wire,
            input: Input::new(),
            queue: VecDeque::new(),
            out: Outgoing::default(),
            last_frame: Instant::now(),
        }
    }

    async fn run(mut self) -> End {
        match self.serve().await {
            Ok(end) | Err(end) => end,
        }
    }

    async fn serve(&mut self) -> Result<End, End> {
        let options = &self.shared.options;
        let stall = options.idle.unwrap_or(Duration::from_secs(600));
        let mut draining = pin!(reached(self.shared, Stage::Draining));
        let mut ended = pin!(reached(self.shared, Stage::Ended));
        let mut alarm = pin!(tokio::time::sleep(options.half_frame));
        let mut stopping = false;
        loop {
            if !stopping {
                self.call_whole_frames()?;
            }
            self.gather_answers().await?;
            if !self.out.is_empty() {
                self.input.stop_clock();
                tokio::select! {
                    biased;
                    r = self.wire.write(&mut self.out, stall) => r?,
                    () = &mut ended => return Ok(End::Quiet),
                }
                continue;
            }
            if matches!(self.queue.front(), Some(Answer::Close(_))) {
                let Some(Answer::Close(why)) = self.queue.pop_front() else {
                    unreachable!("the front is Close")
                };
                return Err(End::Complaint(why));
            }
            if stopping && self.queue.is_empty() {
                return Ok(End::Quiet);
            }
            let room = has_room(&self.queue, options) && !stopping;
            if room {
                self.input.go_on();
            } else {
                self.input.stop_clock();
            }
            let head = self.queue.front_mut();
            let waiting = head.is_some();
            tokio::select! {
                biased;
                answer = head_answer(head) => {
                    if let Some(front) = self.queue.front_mut() {
                        *front = answer;
                    }
                }
                read = self.input.read(self.shared, self.wire), if room => if read? == 0 {
                    if self.input.buf.is_empty() {
                        return Ok(End::Quiet);
                    }
                    return Err(End::Complaint("the peer left in the middle of a request".into()));
                },
                () = &mut draining, if !stopping => stopping = true,
                () = &mut ended => return Ok(End::Quiet),
                () = &mut alarm => {
                    let next = self.check_deadlines(waiting)?;
                    alarm.as_mut().reset(next);
                }
            }
        }
    }

    /// Hands whole frames to the service while there is room for their answers.
    fn call_whole_frames(&mut self) -> Result<(), End> {
        while has_room(&self.queue, &self.shared.options) {
            let Some(frame) = self.input.take_frame(
                &self.shared.options,
                self.peer.bytes_max(self.shared.options.request_bytes_max),
            )?
            else {
                return Ok(());
            };
            self.last_frame = Instant::now();
            let answer = match frame {
                Came::Whole(frame) => self.shared.service.call(self.peer, frame),
                Came::TooLarge(head, bytes) => self.shared.service.refuse_large(
                    self.peer,
                    &head,
                    bytes,
                    self.shared.options.request_bytes_max,
                ),
            };
            (self.input.held, self.input.lane) = (None, None);
            let close = matches!(answer, Answer::Close(_));
            self.queue.push_back(answer);
            if close {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Moves the answers that are ready, in order, to what is written next. When there is one,
    /// those behind it that were not ready before are asked again: what a group commit made durable
    /// together is written with one call.
    async fn gather_answers(&mut self) -> Result<(), End> {
        while let Some(front) = self.queue.pop_front() {
            match front {
                Answer::Now(frame) => self.out.push(frame)?,
                Answer::Silent => {}
                Answer::Last(frame, why) => {
                    self.out.push(frame)?;
                    self.queue.push_front(Answer::Close(why));
                    break;
                }
                Answer::Later(mut future) if !self.out.is_empty() => {
                    match poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await {
                        Poll::Ready(answer) => self.queue.push_front(answer),
                        Poll::Pending => {
                            self.queue.push_front(Answer::Later(future));
                            break;
                        }
                    }
                }
                Answer::Later(_) | Answer::Alone(_) | Answer::Close(_) => {
                    self.queue.push_front(front);
                    break;
                }
            }
        }
        Ok(())
    }

    /// The alarm rang: when it must ring next, or why the connection ends.
    fn check_deadlines(&mut self, waiting: bool) -> Result<Instant, End> {
        let options = &self.shared.options;
        if self.input.buf.is_empty() && self.input.buf.capacity() > READ_AHEAD_BYTES {
            // What large requests left behind; while they come the buffer is used again.
            self.input.buf = BytesMut::new();
        }
        let now = Instant::now();
        if let Some(clock) = &self.input.clock {
            let limit = clock.limit(self.shared.starving.load(Ordering::Relaxed) > 0);
            if limit.is_some_and(|t| now >= t) {
                let (have, want) =
                    (self.input.buf.len(), self.input.declared().map_or(4, |n| 4 + i64::from(n)));
                return Err(End::Complaint(
                    format!("a request was begun and not completed, {have} of {want} bytes came")
                        .into(),
                ));
            }
            // Whether somebody starves may change at any time.
            let soon = now + Duration::from_secs(1);
            return Ok(limit.map_or(soon, |t| t.clamp(now + Duration::from_millis(100), soon)));
        }
        match options.idle {
            Some(idle) if !waiting && now >= self.last_frame + idle => Err(End::Quiet),
            Some(idle) => Ok((self.last_frame + idle)
                .clamp(now + Duration::from_millis(100), now + options.half_frame)),
            None => Ok(now + options.half_frame),
        }
    }
}
