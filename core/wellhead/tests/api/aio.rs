//! Tests the async clients on a minimal single-threaded executor, without Tokio.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::Duration;
use wellhead::admin::{NewTopic, OffsetSpec, Quota};
use wellhead::{
    AsyncAdmin, AsyncConsumer, AsyncProducer, Broker, Code, Event, Offset, ProducerRecord,
    TopicPartition,
};

const LONG: Duration = Duration::from_secs(60);

struct Sleeper(Thread);
impl Wake for Sleeper {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let waker = Waker::from(Arc::new(Sleeper(std::thread::current())));
    loop {
        match work.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(done) => return done,
            Poll::Pending => std::thread::park(),
        }
    }
}

/// Polls once and drops the rest, as a time-out or a `select!` does.
async fn poll_once<T>(work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    poll_fn(|cx| match work.as_mut().poll(cx) {
        Poll::Ready(done) => Poll::Ready(Some(done)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}

#[test]
fn async_produce_consume_and_commit() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::open(folder.path(), &[]).unwrap();
    let at = broker.bootstrap_servers();
    let consumer = || {
        AsyncConsumer::new([
            ("bootstrap.servers", at.as_str()),
            ("group.id", "g"),
            ("auto.offset.reset", "earliest"),
        ])
        .unwrap()
    };
    run(async {
        // There is room for ten records: the others wait for it.
        let p = AsyncProducer::new([
            ("bootstrap.servers", at.as_str()),
            ("queue.buffering.max.messages", "10"),
            ("linger.ms", "0"),
        ])
        .unwrap();
        let first = p.send(&ProducerRecord::to("t").key(b"ann").value(b"0")).await.unwrap();
        assert_eq!((first.partition, first.offset), (0, Some(0)));
        for i in 1..50 {
            let value = i.to_string();
            // A cancelled send is still delivered once the record is queued.
            while p
                .enqueue(&ProducerRecord::to("t").key(b"ann").value(value.as_bytes()))
                .map(drop)
                .is_err_and(|e| e.code == Code::QUEUE_FULL)
            {
                p.flush(LONG).await.unwrap();
            }
        }
        assert_eq!(p.send(&ProducerRecord::to("t").value(b"50")).await.unwrap().offset, Some(50));
        let e = p.send(&ProducerRecord::to("t").partition(7).value(b"x")).await.unwrap_err();
        assert_eq!(e.code, Code::UNKNOWN_PARTITION);
        p.close(LONG).await.unwrap();
        assert_eq!(p.send(&ProducerRecord::to("t")).await.unwrap_err().code, Code::STATE);

        let c = consumer();
        c.subscribe(&["t"]).unwrap();
        let mut offsets = Vec::new();
        while offsets.len() < 30 {
            // Given up again and again: nothing is lost by that.
            let received = match poll_once(c.recv()).await {
                Some(received) => received.unwrap(),
                None => c.recv().await.unwrap(),
            };
            assert_eq!(received.value(), Some(received.offset().to_string().as_bytes()));
            offsets.push(received.offset());
        }
        assert_eq!(offsets, (0..30).collect::<Vec<_>>());
        c.commit(None, LONG).await.unwrap();
        c.close(LONG).await.unwrap();
        assert_eq!(c.recv().await.unwrap_err().code, Code::STATE);

        let c = consumer();
        c.subscribe(&["t"]).unwrap();
        assert_eq!(c.recv().await.unwrap().offset(), 30);
        c.close(LONG).await.unwrap();
    });
}

/// A record that comes wakes a task that waits, and so does the consumer's end.
#[test]
fn a_pending_future_is_woken() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::open(folder.path(), &[]).unwrap();
    let at = broker.bootstrap_servers();
    let p = AsyncProducer::new([("bootstrap.servers", at.as_str())]).unwrap();
    let send = || run(p.send(&ProducerRecord::text("t", "k", "v"))).unwrap();
    send();
    let c = AsyncConsumer::new([
        ("bootstrap.servers", at.as_str()),
        ("group.id", "g"),
        ("auto.offset.reset", "earliest"),
    ])
    .unwrap();
    c.subscribe(&["t"]).unwrap();
    let waits = std::thread::spawn({
        let c = c.clone();
        move || {
            run(async {
                [c.recv().await, c.recv().await, c.recv().await]
                    .map(|r| r.map(|r| r.offset()).map_err(|e| e.code))
            })
        }
    });
    for read in 1..3 {
        while c.sync().position(&[TopicPartition::new("t", 0)])[0].offset != read {
            std::thread::yield_now();
        }
        if read == 1 {
            send();
        }
    }
    run(c.close(LONG)).unwrap();
    assert_eq!(waits.join().unwrap(), [Ok(0), Ok(1), Err(Code::STATE)]);
}

/// A notebook's cell that is run twice makes its consumer again, and the old one goes without a
/// word. The new one waited for the end of that session, which here would be after the test's
/// patience.
#[test]
fn a_dropped_member_leaves_without_committing() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::open(folder.path(), &[]).unwrap();
    let at = broker.bootstrap_servers();
    let p = AsyncProducer::new([("bootstrap.servers", at.as_str())]).unwrap();
    run(p.send(&ProducerRecord::text("t", "k", "v"))).unwrap();
    let session = [
        ("session.timeout.ms", "600000"),
        ("max.poll.interval.ms", "600000"),
        ("auto.commit.interval.ms", "600000"),
    ];
    for _ in 0..3 {
        let pairs = [
            ("bootstrap.servers", at.as_str()),
            ("group.id", "g"),
            ("auto.offset.reset", "earliest"),
        ];
        let c = wellhead::Consumer::new(pairs.into_iter().chain(session)).unwrap();
        c.subscribe(&["t"]).unwrap();
        let found = c.poll(1, LONG).unwrap();
        assert!(matches!(&found[..], [Event::Records(r)] if r.first_offset() == 0), "{found:?}");
    }
}

/// A program of futures heard nothing of rebalances, and one that asked for their events by
/// `sync()` stood still, as nobody answered them.
#[test]
fn rebalances_are_reported_and_answered_by_futures() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::open(folder.path(), &[]).unwrap();
    let at = broker.bootstrap_servers();
    for strategy in ["range", "cooperative-sticky"] {
        run(async {
            let p = AsyncProducer::new([("bootstrap.servers", at.as_str())]).unwrap();
            for value in [b"0", b"1", b"2"] {
                p.send(&ProducerRecord::to(strategy).value(value)).await.unwrap();
            }

            let consumer = || {
                let pairs = [
                    ("bootstrap.servers", at.as_str()),
                    ("group.id", strategy),
                    ("auto.offset.reset", "earliest"),
                    ("enable.auto.commit", "false"),
                    ("partition.assignment.strategy", strategy),
                ];
                AsyncConsumer::new(pairs).unwrap()
            };

            let reported: Arc<Mutex<Vec<&str>>> = Arc::default();
            let c = consumer();
            let recorder = reported.clone();
            c.on_rebalance(move |c, event| {
                let what = match event {
                    Event::Assign(_) => "comes",
                    Event::Revoke { .. } => {
                        c.commit_async(None).unwrap();
                        "goes"
                    }
                    other => panic!("{other:?}"),
                };
                recorder.lock().unwrap().push(what);
            });

            c.subscribe(&[strategy]).unwrap();
            assert_eq!(c.recv().await.unwrap().offset(), 0);
            c.sync().unsubscribe().unwrap();
            c.subscribe(&[strategy]).unwrap();
            assert_eq!(c.recv().await.unwrap().offset(), 1, "behind what was committed as it went");
            assert_eq!(*reported.lock().unwrap(), ["comes", "goes", "comes"]);
            c.close(LONG).await.unwrap();
        });
    }
}

#[test]
fn requests_to_the_cluster_are_awaited() {
    let folder = tempfile::tempdir().unwrap();
    run(async {
        let dir = folder.path().to_owned();
        let broker =
            wellhead::spawn_blocking(move || Broker::open(&dir, &[])).await.unwrap().unwrap();
        let at = broker.bootstrap_servers();
        let admin = AsyncAdmin::new([("bootstrap.servers", at.as_str())]).unwrap();
        let topic =
            NewTopic { name: "t".into(), partitions: 1, replication: 1, ..NewTopic::default() };
        for (validate_only, topics) in [(true, 0), (false, 1)] {
            let made = admin.create_topics(std::slice::from_ref(&topic), LONG, validate_only).await;
            assert_eq!(made.unwrap(), [("t".to_owned(), Ok(()))]);
            assert_eq!(admin.metadata(None, LONG).await.unwrap().topics.len(), topics);
        }
        admin.create_partitions(&[("t", 2, Vec::new())], LONG, false).await.unwrap();

        let p = AsyncProducer::new([("bootstrap.servers", at.as_str())]).unwrap();
        let reported = p.metadata(Some("t"), LONG).await.unwrap();
        let leaders: Vec<_> = reported.topics[0].partitions.iter().map(|p| p.leader()).collect();
        assert_eq!(leaders, [Some(reported.controller().unwrap()); 2]);
        let late = 4_000_000_000_000;
        let mut times = Vec::new();
        for _ in 0..3 {
            let record = ProducerRecord::to("t").partition(0).value(b"v");
            times.push(p.send(&record).await.unwrap().timestamp_ms);
        }

        let c =
            AsyncConsumer::new([("bootstrap.servers", at.as_str()), ("group.id", "g")]).unwrap();
        let tp = TopicPartition::new("t", 0);
        assert_eq!(c.metadata(Some("t"), LONG).await.unwrap().topics[0].partitions.len(), 2);
        assert_eq!(c.query_watermarks(&tp, LONG).await.unwrap(), (0, 3));
        for (time, place) in [(times[0], Offset::At(0)), (late, Offset::End)] {
            assert_eq!(
                c.offsets_for_times(&[tp.at(time)], LONG).await.unwrap()[0].typed_offset(),
                place
            );
        }
        assert_eq!(c.sync().known_offsets(&tp), None);
        c.sync().assign(&[tp.starting(Offset::At(2))]).unwrap();
        assert_eq!(c.recv().await.unwrap().offset(), 2);
        assert_eq!(c.sync().known_offsets(&tp), Some(0..3));
        c.sync().seek_to(&tp, Offset::Beginning).unwrap();
        let first = c.recv().await.unwrap();
        let committed =
            async || c.committed(std::slice::from_ref(&tp), LONG).await.unwrap().remove(0);
        assert_eq!(committed().await.leader_epoch(), None);
        c.commit(Some(&[first.next()]), LONG).await.unwrap();
        assert_eq!(
            (committed().await.typed_offset(), committed().await.leader_epoch()),
            (Offset::At(1), Some(0))
        );

        let ends =
            admin.list_offsets(&[(tp.clone(), OffsetSpec::Latest)], false, LONG).await.unwrap();
        assert_eq!(ends[0].1.as_ref().unwrap().offset, 3);
        let entity = vec![("client-id".to_owned(), Some("slow".to_owned()))];
        let quotas = [Quota { entity, key: "producer_byte_rate".into(), value: Some(1024.0) }];
        assert_eq!(admin.alter_quotas(&quotas, LONG).await.unwrap(), [Ok(())]);
        assert_eq!(admin.describe_quotas(LONG).await.unwrap(), quotas);
        let gone = admin.delete_topics(&["t", "none"], LONG).await.unwrap();
        assert!(gone[0].1.is_ok() && gone[1].1.is_err(), "{gone:?}");
    });
}

/// A call that blocked in its first poll would end here with its time-out, not with the close.
#[test]
fn a_pending_call_does_not_block_the_calling_thread() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let at = silent.local_addr().unwrap().to_string();
    let admin = AsyncAdmin::new([("bootstrap.servers", at)]).unwrap();
    run(async {
        let mut call = pin!(admin.describe_cluster(LONG));
        assert!(poll_once(&mut call).await.is_none());
        admin.close();
        assert!(matches!(call.await.unwrap_err().code, Code::DESTROY | Code::STATE));
    });
}

#[cfg(feature = "streams")]
#[test]
fn a_streams_application_can_be_awaited() {
    use wellhead::streams::array::{AsArray, Int64Type};
    use wellhead::streams::build::{Builder, Source, count};
    use wellhead::streams::ops::Functions;
    use wellhead::streams::run::{App, AsyncApp, Config};

    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::open(folder.path(), &[]).unwrap();
    let at = broker.bootstrap_servers();
    let b = Builder::new();
    let counts = b.stream(Source::text("t")).group_by(&["value"]).agg(&[count("n")]);
    let config = Config { create_sources: true, ..Config::new("counts", &at) };
    let app = AsyncApp::from(App::start(&b.plan().unwrap(), Functions::default(), config).unwrap());
    run(async {
        app.wait_running(LONG).await.unwrap();
        let mut ended = pin!(app.wait_ended(Duration::MAX));
        assert!(poll_once(&mut ended).await.is_none());
        let p = AsyncProducer::new([("bootstrap.servers", at.as_str())]).unwrap();
        for value in ["a", "b", "a"] {
            p.send(&ProducerRecord::text("t", "k", value)).await.unwrap();
        }
        app.catch_up(LONG).await.unwrap();
        let table = app.table(counts.node(), LONG).await.unwrap();
        assert_eq!(table.column("n").unwrap().as_primitive::<Int64Type>().values(), &[2, 1]);
        assert_eq!(app.metrics(LONG).await.unwrap().counters.records_in, 3);
        // More than one slice of a wait.
        let goes_on = app.wait_ended(Duration::from_millis(450)).await;
        assert_eq!(goes_on.unwrap_err().code, Code::TIMED_OUT);
        app.stop(LONG).await.unwrap();
        ended.await.unwrap();
    });
}
