//! The cache's rules, and negotiation and metadata against a scripted broker over the in-process
//! transport.

use super::*;
use crate::config::Config;
use bytes::Bytes;
use std::sync::atomic::AtomicU64;
use tokio::task::JoinHandle;
use wellhead_net::{Frame, in_process};
use wellhead_wire::headers::{decode_response, encode_response};
use wellhead_wire::messages::api_versions_response::ApiVersion;
use wellhead_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use wellhead_wire::messages::{ApiVersionsResponse, MetadataResponse};
use wellhead_wire::{APIS, Message, Reader, RequestHeader};

/// A broker whose answers a test writes. Versions and metadata it answers itself; the rest goes to
/// `handler`, which gives the whole response frame, or None to stay silent.
pub(crate) struct FakeBroker {
    pub name: String,
    task: JoinHandle<()>,
}
pub(crate) type Handler = Arc<dyn Fn(RequestHeader, Bytes) -> Option<Frame> + Send + Sync>;

impl Drop for FakeBroker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(crate) fn unique_name(what: &str) -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("{what}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

impl FakeBroker {
    /// `partitions`: of every topic that is asked for.
    pub fn start(what: &str, partitions: i32, handler: Handler) -> FakeBroker {
        Self::of_several(
            what,
            Arc::new(move |h, body| {
                if h.api_key == 3 {
                    Some(metadata(&h, &body, partitions))
                } else {
                    handler(h, body)
                }
            }),
        )
    }
    /// Like `start`, and `handler` says who the brokers are, too.
    pub fn of_several(what: &str, handler: Handler) -> FakeBroker {
        let name = unique_name(what);
        let mut acceptor = in_process::listen(&name).unwrap();
        let task = wellhead_net::runtime().unwrap().spawn(async move {
            // They end with the broker.
            let mut connections = tokio::task::JoinSet::new();
            while let Some(mut end) = acceptor.accept().await {
                let handler = handler.clone();
                connections.spawn(async move {
                    while let Some(frame) = end.requests.recv().await {
                        let mut r = Reader::new(&frame);
                        let h = RequestHeader::decode(&mut r).unwrap();
                        let body = frame.slice(r.position()..);
                        let response = match h.api_key {
                            18 => Some(versions(&h)),
                            _ => handler(h, body),
                        };
                        if let Some(a) = response
                            && end.responses.send(a).await.is_err()
                        {
                            return;
                        }
                    }
                });
            }
        });
        FakeBroker { name, task }
    }
    pub fn address(&self) -> String {
        format!("embedded:{}", self.name)
    }
}

pub(crate) fn answer<M: Message>(h: &RequestHeader, m: &M) -> Frame {
    encode_response(m, h.api_version, h.correlation_id).unwrap().into()
}

pub(crate) fn versions(h: &RequestHeader) -> Frame {
    let api_keys = APIS
        .iter()
        .map(|a| ApiVersion { api_key: a.key as i16, min_version: a.min, max_version: a.max })
        .collect();
    answer(h, &ApiVersionsResponse { api_keys, ..Default::default() })
}

pub(crate) fn metadata(h: &RequestHeader, body: &Bytes, partitions: i32) -> Frame {
    let request = MetadataRequest::decode(&mut Reader::new(body), h.api_version).unwrap();
    // A broker refuses much more.
    assert!(request.topics.as_ref().is_none_or(|t| t.len() <= CLIENT_REQUEST_ELEMENTS_MAX));

    let topics = request.topics.unwrap_or_default().into_iter().map(|t| {
        let name = t.name.unwrap();
        let missing = name.starts_with("missing");
        MetadataResponseTopic {
            error_code: if missing { 3 } else { 0 },
            topic_id: wellhead_base::TopicId([name.len() as u8; 16]),
            partitions: (0..if missing { 0 } else { partitions })
                .map(|i| MetadataResponsePartition {
                    partition_index: i,
                    leader_id: 1,
                    leader_epoch: 0,
                    replica_nodes: vec![1],
                    isr_nodes: vec![1],
                    ..Default::default()
                })
                .collect(),
            name: Some(name),
            ..Default::default()
        }
    });

    let brokers = vec![MetadataResponseBroker {
        node_id: 1,
        host: "outside".into(),
        port: 9,
        ..Default::default()
    }];
    answer(
        h,
        &MetadataResponse {
            brokers,
            controller_id: 1,
            cluster_id: Some("c".into()),
            topics: topics.collect(),
            ..Default::default()
        },
    )
}

pub(crate) fn cluster(bootstrap: &str) -> Arc<Cluster> {
    let pairs = [
        ("bootstrap.servers", bootstrap),
        ("reconnect.backoff.ms", "1"),
        ("reconnect.backoff.max.ms", "10"),
        ("retry.backoff.ms", "1"),
    ];
    Cluster::new(Config::read(pairs).unwrap().cluster().unwrap()).unwrap()
}

#[test]
fn many_topics_are_asked_for_in_several_requests() {
    let broker = FakeBroker::start("many", 1, Arc::new(|_, _| None));
    let c = cluster(&broker.address());
    let d = c.clone();
    let reported = c.block_on(Duration::from_secs(60), async move {
        let names: Vec<String> =
            (0..2 * CLIENT_REQUEST_ELEMENTS_MAX + 5).map(|i| format!("t{i}")).collect();
        let requested: Vec<&str> = names.iter().map(String::as_str).collect();
        let reported = d.metadata_once(Some(&requested), false, Duration::from_secs(30)).await?;
        Ok(reported.topics.iter().map(|t| t.name.to_string()).eq(names))
    });
    assert!(reported.unwrap() && c.topic("t100004").is_some());
}

#[test]
fn an_embedded_broker_is_reached_by_its_bootstrap_transport() {
    let broker = FakeBroker::start("meta", 3, Arc::new(|_, _| None));
    let c = cluster(&broker.address());
    let d = c.clone();
    let m = c
        .block_on(Duration::from_secs(5), async move {
            d.metadata(Some(&["a", "missing"]), false, Duration::from_secs(5)).await
        })
        .unwrap();
    assert_eq!(m.brokers[0].host, "outside");
    assert_eq!(m.topics[0].partitions.len(), 3);
    assert_eq!(m.topics[1].error.as_ref().unwrap().code, Code::UNKNOWN_TOPIC_OR_PART);
    assert_eq!(c.with_cache(|k| k.address(1)), Some(Address::Embedded(broker.name.clone())));
    assert_eq!(c.with_cache(|k| k.leader("a", 2).map(|p| p.leader)), Some(1));
    assert_eq!(m.originating_broker.id, 1);
}

#[test]
fn a_broker_that_only_knows_version_0_is_asked_in_it() {
    let name = unique_name("old");
    let mut acceptor = in_process::listen(&name).unwrap();
    wellhead_net::runtime().unwrap().spawn(async move {
        let mut end = acceptor.accept().await.unwrap();
        let mut requested = Vec::new();
        while let Some(frame) = end.requests.recv().await {
            let h = RequestHeader::decode(&mut Reader::new(&frame)).unwrap();
            requested.push(h.api_version);
            let keys = vec![
                ApiVersion { api_key: 18, min_version: 0, max_version: 2 },
                ApiVersion { api_key: 3, min_version: 0, max_version: 1 },
            ];
            let r = ApiVersionsResponse {
                error_code: if h.api_version > 2 { 35 } else { 0 },
                api_keys: keys,
                ..Default::default()
            };
            let v = if h.api_version > 2 { 0 } else { h.api_version };
            let bytes = encode_response(&r, v, h.correlation_id).unwrap();
            assert!(decode_response::<ApiVersionsResponse>(&bytes, v).is_ok());
            end.responses.send(bytes.into()).await.unwrap();
        }
        assert_eq!(requested, [4, 2]);
    });
    let c = cluster(&format!("embedded:{name}"));
    let d = c.clone();
    let connection = c
        .block_on(Duration::from_secs(5), async move {
            d.connection(Target::Any, RequestClass::Control).await
        })
        .unwrap();
    assert_eq!(connection.versions.newest::<MetadataRequest>(i16::MAX).unwrap(), 1);
    let e = connection.versions.newest::<FindCoordinatorRequest>(i16::MAX).unwrap_err();
    assert!(e.code == Code::UNSUPPORTED_FEATURE && e.message().contains("FindCoordinator"), "{e}");
}

/// librdkafka's mock cluster refuses version 4 in a form that is neither version 0 nor what it was
/// asked in.
#[test]
fn a_refusal_that_cannot_be_read_is_followed_by_lower_versions() {
    let name = unique_name("odd");
    let mut acceptor = in_process::listen(&name).unwrap();
    wellhead_net::runtime().unwrap().spawn(async move {
        let mut end = acceptor.accept().await.unwrap();
        while let Some(frame) = end.requests.recv().await {
            let h = RequestHeader::decode(&mut Reader::new(&frame)).unwrap();
            let response: Frame = if h.api_version > 3 {
                let mut b = h.correlation_id.to_be_bytes().to_vec();
                b.extend_from_slice(&[0, 35, 1, 0, 18, 0, 0, 0, 3, 0, 0, 0, 0]);
                b.into()
            } else {
                versions(&h)
            };
            end.responses.send(response).await.unwrap();
        }
    });
    let c = cluster(&format!("embedded:{name}"));
    let d = c.clone();
    let connection = c
        .block_on(Duration::from_secs(5), async move {
            d.connection(Target::Any, RequestClass::Control).await
        })
        .unwrap();
    assert!(connection.versions.newest::<MetadataRequest>(i16::MAX).is_ok());
}

#[test]
fn an_unreachable_broker_is_a_transport_error_with_its_address() {
    let c = cluster("embedded:nobody-is-here");
    let d = c.clone();
    let e = c
        .block_on(Duration::from_secs(5), async move {
            d.metadata(None, false, Duration::from_millis(50)).await
        })
        .unwrap_err();
    assert!(e.code == Code::TRANSPORT && e.message().contains("nobody-is-here"), "{e:?}");
}

/// The first address accepts connections and never answers; the second is a broker.
#[test]
fn a_broker_that_stays_silent_does_not_hold_up_the_others() {
    let silent = unique_name("silent");
    let acceptor = in_process::listen(&silent).unwrap();
    let broker = FakeBroker::start("speaks", 1, Arc::new(|_, _| None));
    let c = cluster(&format!("embedded:{silent},{}", broker.address()));
    let d = c.clone();
    let m = c
        .block_on(Duration::from_secs(20), async move {
            d.metadata_once(Some(&["t"]), false, Duration::from_secs(20)).await
        })
        .unwrap();
    assert_eq!(m.topics.len(), 1);
    drop(acceptor);
}

/// Three brokers, of which the second is cut off from the others: to it, it still leads. It says
/// that `controller` is the controller.
fn one_is_cut_off(controller: i32) -> Vec<FakeBroker> {
    let names: Arc<Mutex<Vec<String>>> = Arc::default();
    let broker = |id: i32| {
        let names = names.clone();
        let handler = move |h: RequestHeader, _| {
            let named = |(node_id, host)| MetadataResponseBroker {
                node_id,
                host,
                port: 9,
                ..Default::default()
            };
            let brokers = (1..).zip(names.lock().clone()).map(named).collect();
            let (controller_id, leader_id, leader_epoch) =
                if id == 2 { (controller, 2, 0) } else { (1, 3, 1) };
            let partitions =
                vec![MetadataResponsePartition { leader_id, leader_epoch, ..Default::default() }];
            let topics = vec![MetadataResponseTopic {
                name: Some("t".into()),
                partitions,
                ..Default::default()
            }];
            Some(answer(
                &h,
                &MetadataResponse { brokers, controller_id, topics, ..Default::default() },
            ))
        };
        FakeBroker::of_several("apart", Arc::new(handler))
    };
    let all: Vec<FakeBroker> = (1..=3).map(broker).collect();
    *names.lock() = all.iter().map(FakeBroker::address).collect();
    all
}

/// Both others had kept silent once, so that it alone was asked, for ever.
#[test]
fn a_broker_that_is_cut_off_from_its_cluster_is_not_the_only_one_asked() {
    // Apache Kafka's broker names a controller all the same.
    let brokers = one_is_cut_off(1);
    let c = cluster(&brokers[1].address());
    let d = c.clone();
    let found = c.block_on(Duration::from_secs(60), async move {
        let leader = async || {
            let reported = d.metadata_once(Some(&["t"]), false, Duration::from_secs(30)).await?;
            Ok::<_, Error>(reported.topics[0].partitions[0].leader)
        };
        assert_eq!(leader().await?, 2);
        [1, 3].into_iter().for_each(|node| d.mark_unresponsive(node));
        while leader().await? == 2 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(d.with_cache(|known| known.leader("t", 0)))
    });
    assert_eq!(found.unwrap(), Some(PartitionInfo { leader: 3, leader_epoch: 1 }));
}

#[test]
fn metadata_without_a_controller_is_only_a_fallback() {
    for (others_answer, want) in [(true, (1, 3)), (false, (-1, 2))] {
        let mut brokers = one_is_cut_off(-1);
        let first = brokers.remove(1);
        if !others_answer {
            for other in &mut brokers {
                other.task.abort();
                let _ = wellhead_net::runtime().unwrap().block_on(&mut other.task);
            }
        }
        let first_answer = || {
            let c = cluster(&first.address());
            let (d, long) = (c.clone(), Duration::from_secs(60));
            let reported =
                c.block_on(long, async move { d.metadata(Some(&["t"]), false, long).await });
            reported
                .map(|reported| (reported.controller_id, reported.topics[0].partitions[0].leader))
                .unwrap()
        };
        // The others are waited for only shortly, and a busy machine may take longer.
        assert!(std::iter::repeat_with(first_answer).take(10).any(|reported| reported == want));
    }
}

#[test]
fn stale_metadata_removes_nothing() {
    let reported = |id: u8, partitions: i32| TopicMetadata {
        name: "t".into(),
        id: wellhead_base::TopicId([id; 16]),
        internal: false,
        partitions: (0..partitions)
            .map(|id| PartitionMetadata {
                id,
                leader: 1,
                leader_epoch: 0,
                replicas: vec![],
                isr: vec![],
                error: None,
            })
            .collect(),
        error: (partitions == 0).then(|| Error::code(Code::UNKNOWN_TOPIC_OR_PART)),
    };
    let known = |k: &MetadataCache| k.topics.get("t").map(|t| (t.id.0[0], t.partitions.len()));

    let mut k = MetadataCache::default();
    for (response, want) in [
        (vec![reported(0, 0)], (0, 0)),
        (vec![reported(2, 4)], (2, 4)),
        (vec![reported(2, 3)], (2, 4)),
        (vec![reported(1, 6)], (2, 4)),
        (vec![reported(0, 0)], (2, 4)),
        (vec![], (2, 4)),
        (vec![reported(2, 5)], (2, 5)),
    ] {
        k.merge_stale_topics(&response, 0);
        assert_eq!(known(&k), Some(want), "{response:?}");
    }

    let (from, at) = (Address::Embedded("a".into()), |id| BrokerMetadata {
        id,
        host: "h".into(),
        port: 9,
        rack: None,
    });
    k.update_brokers(&from, &[at(1), at(4)], 1, None);
    k.merge_stale_brokers(&from, &[at(1), at(2)], None);
    assert!([1, 2, 4].iter().all(|id| k.address(*id).is_some()));

    // One that knows its controller is believed, but for what cannot be.
    for (response, want) in
        [(reported(2, 3), (2, 5)), (reported(3, 3), (3, 3)), (reported(0, 0), (0, 0))]
    {
        k.update_topics(None, &[response], 0);
        assert_eq!(known(&k), Some(want));
    }
}

#[test]
fn an_older_leader_epoch_does_not_replace_a_newer() {
    let reported = |leader, epoch| TopicMetadata {
        name: "t".into(),
        id: wellhead_base::TopicId([1; 16]),
        internal: false,
        partitions: vec![PartitionMetadata {
            id: 0,
            leader,
            leader_epoch: epoch,
            replicas: vec![],
            isr: vec![],
            error: None,
        }],
        error: None,
    };
    let mut k = MetadataCache::default();
    for (leader, epoch, want) in [(1, 5, 1), (2, 4, 1), (2, 6, 2), (3, -1, 3)] {
        k.update_topics(Some(&["t"]), &[reported(leader, epoch)], 0);
        assert_eq!(k.leader("t", 0).unwrap().leader, want, "{leader} {epoch}");
    }
}

/// A range that no broker can mean was believed for as long as the connection lasted.
#[test]
fn inverted_version_ranges_are_rejected() {
    let name = unique_name("lies");
    let mut acceptor = in_process::listen(&name).unwrap();
    wellhead_net::runtime().unwrap().spawn(async move {
        for lie in [(3, 200, 13), (3, -1, 13), (3, 0, 13)] {
            let mut end = acceptor.accept().await.unwrap();
            let frame = end.requests.recv().await.unwrap();
            let h = RequestHeader::decode(&mut Reader::new(&frame)).unwrap();
            let keys = [(18, 0, 4), lie].map(|(api_key, min_version, max_version)| ApiVersion {
                api_key,
                min_version,
                max_version,
            });
            let r = ApiVersionsResponse { api_keys: keys.to_vec(), ..Default::default() };
            end.responses
                .send(encode_response(&r, h.api_version, h.correlation_id).unwrap().into())
                .await
                .unwrap();
            while end.requests.recv().await.is_some() {}
        }
    });
    let c = cluster(&format!("embedded:{name}"));
    let d = c.clone();
    // The third connection gets an answer that can be.
    let connection = c.block_on(Duration::from_secs(20), async move {
        loop {
            match d.connection(Target::Any, RequestClass::Control).await {
                Err(e) => assert!(
                    e.message().contains("ApiVersions: versions") || e.code == Code::TRANSPORT,
                    "{e}"
                ),
                Ok(connection) => return Ok(connection),
            }
        }
    });
    assert_eq!(connection.unwrap().versions.newest::<MetadataRequest>(i16::MAX).unwrap(), 13);
}
