//! Connections within the process: accepting them, and the order of answers.

use super::places::Place;
use super::{Answer, End, Endpoint, Peer, Shared, Stage, has_room, head_answer, reached};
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
        match Place::take(&shared, None) {
            Ok(place) => {
                tokio::spawn(serve_in_process(shared.clone(), end, name.clone(), place));
            }
            Err(why) => shared.complaints.say(&format_args!("embedded:{name}"), why),
        }
    }
}

async fn serve_in_process(
    shared: Arc<Shared>,
    mut end: in_process::ServerEnd,
    name: Arc<str>,
    place: Place,
) {
    let id = shared.next_id.fetch_add(1, Ordering::Relaxed);
    let peer =
        Arc::new(Peer::new(id, Endpoint::Embedded(name.clone()), Endpoint::Embedded(name), 0));
    shared.service.connected(&peer);
    if let End::Complaint(why) = answer_in_process(&shared, &peer, &mut end).await {
        shared.complaints.say(&*peer, &why);
    }
    shared.service.disconnected(&peer);
    drop(place);
}

async fn answer_in_process(
    shared: &Arc<Shared>,
    peer: &Arc<Peer>,
    end: &mut in_process::ServerEnd,
) -> End {
    let mut draining = pin!(reached(shared, Stage::Draining));
    let mut ended = pin!(reached(shared, Stage::Ended));
    let mut queue: VecDeque<Answer> = VecDeque::new();
    let mut stopping = false;
    loop {
        while let Some(front) = queue.pop_front() {
            match front {
                Answer::Now(frame) => tokio::select! {
                    biased;
                    sent = end.responses.send(frame) => if sent.is_err() {
                        return End::Quiet;
                    },
                    () = &mut ended => return End::Quiet,
                },
                Answer::Silent => {}
                Answer::Last(frame, why) => {
                    let _ = end.responses.try_send(frame);
                    return End::Complaint(why);
                }
                Answer::Close(why) => return End::Complaint(why),
                later @ (Answer::Later(_) | Answer::Alone(_)) => {
                    queue.push_front(later);
                    break;
                }
            }
        }
        if stopping && queue.is_empty() {
            return End::Quiet;
        }
        let room = has_room(&queue, &shared.options) && !stopping;
        tokio::select! {
            biased;
            answer = head_answer(queue.front_mut()) => {
                if let Some(front) = queue.front_mut() {
                    *front = answer;
                }
            }
            request = end.requests.recv(), if room => {
                let Some(request) = request else { return End::Quiet };
                if request.len() < 8 {
                    return End::Complaint(format!("a request of {} bytes", request.len()).into());
                }
                let (bytes, max) = (request.len(), shared.options.request_bytes_max);
                if bytes > max {
                    queue.push_back(shared.service.refuse_large(peer, &request, bytes, max));
                    continue;
                }
                // A request that the client still holds (it may send it again) is copied, since
                // handlers write into it.
                let request = request.try_into_mut().unwrap_or_else(|b| BytesMut::from(&b[..]));
                queue.push_back(shared.service.call(peer, request));
            }
            () = &mut draining, if !stopping => stopping = true,
            () = &mut ended => return End::Quiet,
        }
    }
}
