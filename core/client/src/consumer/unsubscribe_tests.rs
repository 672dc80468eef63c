//! Tests unsubscribing while a group request is in flight.

use super::tests::{LONG, coordinates};
use super::*;
use crate::cluster::tests::{FakeBroker, answer, metadata};
use std::sync::mpsc::{Receiver, channel};
use wellhead_wire::ApiKey;
use wellhead_wire::messages::{JoinGroupResponse, OffsetFetchResponse, SyncGroupResponse};

fn own() -> TopicPartition {
    TopicPartition::new("own", 0)
}

/// A consumer of `t` that unsubscribes and assigns by itself when the broker is about to answer
/// `when` for the first time. The channel has the requests from that one on; no leave is answered.
fn turns_away(when: ApiKey, strategy: &'static str) -> (FakeBroker, Consumer, Receiver<i16>) {
    let waiting = Arc::new(parking_lot::Mutex::new(None::<Consumer>));
    let (slot, (tell, requested)) = (waiting.clone(), channel());
    let handler = move |h: wellhead_wire::RequestHeader, body: bytes::Bytes| {
        let mut slot = slot.lock();
        if let Some(c) = slot.take_if(|_| h.api_key == when as i16) {
            c.unsubscribe().unwrap();
            c.assign(&[own().at(0)]).unwrap();
        }
        if slot.is_none() {
            let _ = tell.send(h.api_key);
        }

        match ApiKey::from_i16(h.api_key)? {
            ApiKey::Metadata => Some(metadata(&h, &body, 1)),
            ApiKey::OffsetFetch => Some(answer(&h, &OffsetFetchResponse::default())),
            ApiKey::JoinGroup => {
                let joined = JoinGroupResponse {
                    member_id: "m-1".into(),
                    leader: "other".into(),
                    generation_id: 1,
                    protocol_name: Some(strategy.into()),
                    ..Default::default()
                };
                Some(answer(&h, &joined))
            }
            ApiKey::SyncGroup => {
                let assignment = crate::assignor::encode_assignment(&[("t".into(), 0)]);
                Some(answer(&h, &SyncGroupResponse { assignment, ..Default::default() }))
            }
            _ => coordinates(&h, &body),
        }
    };

    let broker = FakeBroker::of_several("unsubscribe", Arc::new(handler));
    let mut slot = waiting.lock();
    let c = Consumer::new([
        ("bootstrap.servers", broker.address().as_str()),
        ("group.id", "g"),
        ("enable.auto.commit", "false"),
        ("partition.assignment.strategy", strategy),
    ])
    .unwrap();
    c.subscribe(&["t"]).unwrap();
    *slot = Some(c.clone());
    (broker, c, requested)
}

/// Waits for a request of one of these kinds.
fn until(requested: &Receiver<i16>, kinds: &[ApiKey]) {
    loop {
        let key = requested.recv_timeout(LONG).expect("a request");
        if kinds.iter().any(|kind| *kind as i16 == key) {
            return;
        }
    }
}

#[test]
fn the_group_does_not_revoke_a_manual_assignment() {
    for strategy in ["range", "cooperative-sticky"] {
        let (_broker, c, requested) = turns_away(ApiKey::Metadata, strategy);
        until(&requested, &[ApiKey::Fetch, ApiKey::LeaveGroup]);
        assert_eq!(c.assignment(), [own()], "{strategy}, before the join");

        let (_broker, c, requested) = turns_away(ApiKey::SyncGroup, strategy);
        until(&requested, &[ApiKey::LeaveGroup]);
        assert_eq!(c.assignment(), [own()], "{strategy}, behind the join");
        let _ = c.close(Duration::ZERO);
    }
}

/// Else the leave may never be sent, and the next member waits for this one's session to end.
#[test]
fn a_close_waits_for_the_leave_that_is_under_way() {
    let (_broker, c, requested) = turns_away(ApiKey::SyncGroup, "range");
    until(&requested, &[ApiKey::LeaveGroup]);
    let closed = c.close(Duration::from_millis(50));
    assert_eq!(closed.map_err(|e| e.code), Err(Code::TIMED_OUT));
}
