//! Accepts and serves in-process connections.

use super::connection_quotas::ConnectionPermit;
use super::{
    CloseReason, Endpoint, Peer, ServiceReply, Shared, Stage, has_capacity, head_reply, reached,
};
use crate::in_process;
use bytes::BytesMut;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(super) async fn accept_in_process(shared: Arc<Shared>, mut acceptor: in_process::Acceptor) {
    let name: Arc<str> = acceptor.name().into();
    let mut draining = pin!(reached(&shared, Stage::Draining));
    loop {
        let end = tokio::select! {
            biased;
            () = &mut draining => return,
            a = acceptor.accept() => match a {
                Some(end) => end,
                None => return,
            },
        };
        match ConnectionPermit::acquire(&shared, None) {
            Ok(permit) => {
                tokio::spawn(serve_in_process(shared.clone(), end, name.clone(), permit));
            }
            Err(reason) => shared.disconnect_log.warn(&format_args!("embedded:{name}"), reason),
        }
    }
}

async fn serve_in_process(
    shared: Arc<Shared>,
    mut end: in_process::ServerEnd,
    name: Arc<str>,
    permit: ConnectionPermit,
) {
    let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
    let peer =
        Arc::new(Peer::new(id, Endpoint::Embedded(name.clone()), Endpoint::Embedded(name), 0));
    shared.service.connected(&peer);
    if let CloseReason::Error(reason) = process_requests(&shared, &peer, &mut end).await {
        shared.disconnect_log.warn(&*peer, &reason);
    }
    shared.service.disconnected(&peer);
    drop(permit);
}

async fn process_requests(
    shared: &Arc<Shared>,
    peer: &Arc<Peer>,
    end: &mut in_process::ServerEnd,
) -> CloseReason {
    let mut draining = pin!(reached(shared, Stage::Draining));
    let mut ended = pin!(reached(shared, Stage::Ended));
    let mut queue: VecDeque<ServiceReply> = VecDeque::new();
    let mut stopping = false;

    loop {
        while let Some(front) = queue.pop_front() {
            match front {
                ServiceReply::Now(frame) => tokio::select! {
                    biased;
                    sent = end.responses.send(frame) => if sent.is_err() {
                        return CloseReason::Normal;
                    },
                    () = &mut ended => return CloseReason::Normal,
                },
                ServiceReply::NoResponse => {}
                ServiceReply::Last(frame, reason) => {
                    let _ = end.responses.try_send(frame);
                    return CloseReason::Error(reason);
                }
                ServiceReply::Close(reason) => return CloseReason::Error(reason),
                later @ (ServiceReply::Later(_) | ServiceReply::Exclusive(_)) => {
                    queue.push_front(later);
                    break;
                }
            }
        }

        if stopping && queue.is_empty() {
            return CloseReason::Normal;
        }

        let room = has_capacity(&queue, &shared.options) && !stopping;
        tokio::select! {
            biased;
            answer = head_reply(queue.front_mut()) => {
                if let Some(front) = queue.front_mut() {
                    *front = answer;
                }
            }
            request = end.requests.recv(), if room => {
                let Some(request) = request else { return CloseReason::Normal };
                if request.len() < 8 {
                    let reason = format!("invalid request size of {} bytes", request.len());
                    return CloseReason::Error(reason.into());
                }
                let (bytes, max) = (request.len(), shared.options.request_bytes_max);
                if bytes > max {
                    queue.push_back(shared.service.reject_oversize(peer, &request, bytes, max));
                    continue;
                }
                // A request that the client still holds (it may send it again) is copied, since
                // handlers write into it.
                let request = request.try_into_mut().unwrap_or_else(|b| BytesMut::from(&b[..]));
                queue.push_back(shared.service.call(peer, request));
            }
            () = &mut draining, if !stopping => stopping = true,
            () = &mut ended => return CloseReason::Normal,
        }
    }
}
