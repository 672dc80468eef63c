//! What an append reports when a proxy loses, delays or rejects its attempts.

use crate::embedded::{WAIT, open};
use crate::event_store::{append, code, options, words};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::{Arc, mpsc};
use wellhead::event_store::Expected;
use wellhead::{Broker, Code, EventStore};
use wellhead_net::in_process::{self, ClientEnd, ServerEnd};
use wellhead_wire::event_store::{APPEND_IF_API_KEY, AppendIfResponse, Status};
use wellhead_wire::headers::encode_response;
use wellhead_wire::{ApiKey, Reader, RequestHeader};

/// The fate of one attempt.
enum Fault {
    LoseRequest,
    LoseResponse,
    /// The broker does not get the request.
    Reject(Code),
    /// The broker appends, but loses its leadership before it can confirm that.
    Depose,
    /// The broker appends. The proxy notifies the test, and withholds the response.
    Freeze(mpsc::Sender<()>),
}

type Faults = Arc<Mutex<VecDeque<Fault>>>;

struct Fixture {
    store: EventStore,
    faults: Faults,
    _broker: (Broker, tempfile::TempDir),
}

impl Fixture {
    fn new(topic: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (broker, faults) = (open(dir.path()), Faults::default());
        let target = broker.bootstrap_servers().replace("embedded:", "");
        let name = format!("{target}-proxy");
        let (mut acceptor, script) = (in_process::listen(&name).unwrap(), faults.clone());
        wellhead::runtime().unwrap().spawn(async move {
            while let Some(client) = acceptor.accept().await {
                tokio::spawn(relay(client, in_process::connect(&target).unwrap(), script.clone()));
            }
        });
        let address = format!("embedded:{name}");
        let properties = [("bootstrap.servers", &*address), ("retry.backoff.ms", "1")];
        let store = EventStore::open_with(topic, properties, options(topic)).unwrap();
        Self { store, faults, _broker: (broker, dir) }
    }

    /// Returns the offset of the last event, or the error code.
    fn append(&self, words: &str, expected: Expected, faults: Vec<Fault>) -> Result<i64, Code> {
        *self.faults.lock() = faults.into();
        let result = append(&self.store, "k", words, expected);
        assert!(self.faults.lock().is_empty(), "too few attempts: {result:?}");
        result.map(|version| version.offset().unwrap()).map_err(|e| e.code)
    }

    fn history(&self) -> String {
        words(&self.store.read("k").unwrap())
    }
}

async fn relay(mut client: ServerEnd, mut broker: ClientEnd, faults: Faults) -> Option<()> {
    loop {
        let request = client.requests.recv().await?;
        let header = RequestHeader::decode(&mut Reader::new(&request)).unwrap();
        let is_append = [APPEND_IF_API_KEY, ApiKey::Produce as i16].contains(&header.api_key);
        let fault = is_append.then(|| faults.lock().pop_front()).flatten();
        let forward = async {
            broker.requests.send(request).await.ok()?;
            broker.responses.recv().await
        };
        let response = match fault {
            None => forward.await?,
            Some(Fault::LoseRequest) => return None,
            Some(Fault::LoseResponse) => return forward.await.map(drop),
            Some(Fault::Reject(code)) => failure(&header, code, false).into(),
            Some(Fault::Depose) => {
                forward.await?;
                failure(&header, Code::NOT_LEADER_OR_FOLLOWER, true).into()
            }
            Some(Fault::Freeze(frozen)) => {
                forward.await?;
                frozen.send(()).unwrap();
                continue;
            }
        };
        client.responses.send(response).await.ok()?;
    }
}

fn failure(request: &RequestHeader, error_code: Code, in_doubt: bool) -> Bytes {
    let status = Status { error_code, ..Default::default() };
    let response = AppendIfResponse { status, in_doubt, ..Default::default() };
    encode_response(&response, 0, request.correlation_id).unwrap()
}

#[test]
fn a_retry_returns_the_first_result() {
    for (topic, expected) in [("accounts", Expected::New), ("plain", Expected::Any)] {
        let f = Fixture::new(topic);
        let faults = vec![Fault::LoseRequest, Fault::LoseResponse, Fault::LoseResponse];
        assert_eq!(f.append("a b", expected, faults), Ok(1));
        assert_eq!(f.append("c", Expected::Any, vec![Fault::LoseResponse]), Ok(2));
        assert_eq!(f.history(), "a b c");
    }
}

#[test]
fn after_an_attempt_in_doubt_only_a_conflict_is_a_definite_rejection() {
    let f = Fixture::new("accounts");
    let (denied, unknown) = (Code::TOPIC_AUTHORIZATION_FAILED, Code::APPEND_OUTCOME_UNKNOWN);
    let moved = || Fault::Reject(Code::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(f.append("x", Expected::New, vec![moved(), Fault::Reject(denied)]), Err(denied));
    for (word, doubt, rejection) in [
        ("a", Fault::LoseResponse, denied),
        ("b", Fault::Depose, Code::STALE_VERSION),
        ("c", Fault::Depose, Code::UNKNOWN_PRODUCER_ID),
    ] {
        let faults = vec![doubt, moved(), Fault::Reject(rejection)];
        assert_eq!(f.append(word, Expected::Any, faults), Err(unknown));
    }
    // With the same producer, this would be taken for a duplicate of the last append.
    assert_eq!(f.append("d", Expected::Any, Vec::new()), Ok(3));
    assert_eq!(
        f.append("x", Expected::New, vec![Fault::LoseResponse]),
        Err(Code::VERSION_CONFLICT)
    );
    assert_eq!(f.history(), "a b c d");
}

#[test]
fn an_expired_producer_and_an_unavailable_index_are_retried() {
    let f = Fixture::new("accounts");
    let codes = [
        Code::UNKNOWN_PRODUCER_ID,
        Code::OUT_OF_ORDER_SEQUENCE_NUMBER,
        Code::KEY_INDEX_NOT_READY,
        Code::KEY_INDEX_DAMAGED,
        Code::CONCURRENT_TRANSACTIONS,
    ];
    for (offset, code) in (0..).zip(codes) {
        assert_eq!(f.append("a", Expected::Any, vec![Fault::Reject(code)]), Ok(offset));
    }
}

#[test]
fn closing_leaves_the_outcome_of_a_sent_append_unknown() {
    let (f, (frozen, is_frozen)) = (Fixture::new("accounts"), mpsc::channel());
    f.faults.lock().push_back(Fault::Freeze(frozen));
    std::thread::scope(|scope| {
        let pending = scope.spawn(|| append(&f.store, "k", "a", Expected::New));
        is_frozen.recv_timeout(WAIT).unwrap();
        f.store.close();
        assert_eq!(code(pending.join().unwrap()), Code::APPEND_OUTCOME_UNKNOWN);
    });
}
