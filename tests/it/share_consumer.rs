//! The share consumer (KIP-932) as a job queue.

use crate::embedded::WAIT;
use crate::group_fixture::{Fixture, POLL, until};
use std::sync::Mutex;
use wellhead::{
    AsyncShareConsumer, Code, Consumer, Event, JobOutcome, Producer, ProducerRecord, ShareBatch,
    ShareConsumer, ShareEvent, TopicPartition, WorkerPool,
};

const EXPLICIT: (&str, &str) = ("share.acknowledgement.mode", "explicit");

fn join(f: &Fixture, more: &[(&str, &str)]) -> ShareConsumer {
    let consumer = ShareConsumer::new(f.properties(more).set("fetch.wait.max.ms", 50)).unwrap();
    consumer.subscribe(&[f.name]).unwrap();
    consumer
}

fn batches(events: Vec<ShareEvent>) -> Vec<ShareBatch> {
    let batch = |event| match event {
        ShareEvent::Records(batch) => batch,
        other => panic!("{other:?}"),
    };
    events.into_iter().map(batch).collect()
}

/// Polls until there are `count` records.
#[track_caller]
fn take(consumer: &ShareConsumer, count: usize) -> Vec<ShareBatch> {
    let mut all = Vec::new();
    until(|| {
        all.extend(batches(consumer.poll(count - deliveries(&all).len(), POLL).unwrap()));
        (deliveries(&all).len() == count).then_some(())
    });
    all
}

/// The offset and delivery count of each record, sorted.
fn deliveries(batches: &[ShareBatch]) -> Vec<(i64, i16)> {
    let mut all: Vec<_> =
        batches.iter().flat_map(ShareBatch::iter).map(|r| (r.offset, r.delivery_count())).collect();
    all.sort_unstable();
    all
}

#[test]
fn concurrent_workers_process_each_record_once() {
    let f = Fixture::new("workers", 2, &[]);
    f.produce((0..600).map(|i| i % 2));
    let (pool, single) =
        (join(&f, &[EXPLICIT]), join(&f, &[("share.acquire.mode", "batch_optimized")]));
    let done = Mutex::new(Vec::new());
    let work = |consumer: &ShareConsumer| {
        for record in batches(consumer.poll(25, POLL).unwrap()).iter().flat_map(ShareBatch::iter) {
            done.lock().unwrap().push((record.offset, record.partition()));
            if consumer.is_explicit() {
                consumer.accept(&record).unwrap();
            }
        }
        let count = done.lock().unwrap().len();
        (count >= 600).then(|| consumer.commit_all(WAIT).unwrap())
    };
    std::thread::scope(|scope| {
        for consumer in [&pool, &pool, &single] {
            scope.spawn(|| until(|| work(consumer)));
        }
    });
    let mut done = done.into_inner().unwrap();
    done.sort_unstable();
    assert_eq!(done, (0..600).map(|i| (i64::from(i / 2), i % 2)).collect::<Vec<_>>());
    pool.close(WAIT).unwrap();
    assert_eq!(pool.poll(1, POLL).unwrap_err().code, Code::STATE);
}

#[test]
fn a_pool_retries_a_panic_and_drains_when_stopped() {
    let f = Fixture::new("pool", 1, &[]);
    f.produce([0]);
    let consumer = join(&f, &[EXPLICIT]);
    let pool = WorkerPool::new(&consumer, 1, WAIT).unwrap();
    let handle = pool.clone();
    let ran = pool.run(move |job| {
        assert!(job.record().delivery_count() > 1, "the first attempt panics");
        handle.stop(WAIT);
        JobOutcome::Accept
    });
    ran.unwrap();
    f.produce([0]);
    assert_eq!(deliveries(&take(&consumer, 1)), [(1, 1)]);
}

#[test]
fn a_worker_that_fails_in_a_batch_accepts_nothing_unprocessed() {
    let f = Fixture::new("failing", 1, &[("share.delivery.count.limit", "10")]);
    f.produce([0, 0, 0]);
    let first = join(&f, &[]);
    let batch = take(&first, 2).remove(0);
    first.accept(&batch.get(0).unwrap()).unwrap();
    first.close(WAIT).unwrap();

    let second = join(&f, &[]);
    let batch = take(&second, 1);
    assert_eq!(deliveries(&batch), [(1, 2)]);
    std::thread::spawn(move || assert!(batch.is_empty(), "the worker panics")).join().unwrap_err();
    second.commit_all(WAIT).unwrap();
    assert_eq!(deliveries(&take(&second, 1)), [(1, 3)]);
    second.release_unacknowledged().unwrap();
    assert_eq!(deliveries(&take(&second, 2)), [(1, 4), (2, 1)]);
    assert_eq!(second.commit(WAIT).unwrap(), [(TopicPartition::new(f.name, 0), Ok(()))]);
}

#[test]
fn a_poison_record_becomes_a_dead_letter_and_does_not_block_the_queue() {
    let f = Fixture::new("poison", 1, &[("share.delivery.count.limit", "2")]);
    // Only Wellhead stores the reason.
    let dead_letters = f.embedded.is_some().then(|| {
        f.create_topic("dlq.poison", 1, &[("errors.deadletterqueue.group.enable", "true")]);
        f.configure(&[("errors.deadletterqueue.topic.name", "dlq.poison")]);
        Consumer::new(f.properties(&[("enable.auto.commit", "false")])).unwrap()
    });
    f.produce([0, 0, 0]);
    let consumer = join(&f, &[EXPLICIT]);
    for expected in [(0, 1), (0, 2), (1, 1), (2, 1)] {
        let batch = take(&consumer, 1);
        assert_eq!(deliveries(&batch), [expected]);
        let record = batch[0].get(0).unwrap();
        match record.offset {
            0 => consumer.release(&record).unwrap(),
            1 => consumer.reject(&record, "not JSON").unwrap(),
            _ => consumer.accept(&record).unwrap(),
        }
        consumer.commit_all(WAIT).unwrap();
    }
    let Some(reader) = dead_letters else { return };
    reader.assign(&[TopicPartition::new("dlq.poison", 0).at(0)]).unwrap();
    let mut reasons = Vec::new();
    until(|| {
        if let Event::Records(set) = reader.poll(1, POLL).unwrap().pop()? {
            let reason = set.get(0)?.headers().find(|h| h.0 == "__dlq.errors.message");
            reasons.push(reason?.1?.to_vec());
        }
        (reasons.len() == 2).then_some(())
    });
    assert!(reasons.contains(&b"not JSON".to_vec()), "{reasons:?}");
}

#[test]
fn an_expired_lock_fails_its_acknowledgement_and_a_renewed_one_holds() {
    let f = Fixture::new("expiry", 1, &[("share.record.lock.duration.ms", "3000")]);
    f.produce([0, 0]);
    let slow = join(&f, &[EXPLICIT]);
    let batch = take(&slow, 2).remove(0);
    assert_eq!(slow.lock_timeout().unwrap().as_secs(), 3);
    let (renewed, expired) = (batch.get(0).unwrap(), batch.get(1).unwrap());
    let other = join(&f, &[]);
    let redelivered = until(|| {
        slow.renew(&renewed).unwrap();
        batches(other.poll(2, 10 * POLL).unwrap()).pop()
    });
    assert_eq!(deliveries(&[redelivered]), [(1, 2)]);
    slow.accept(&renewed).unwrap();
    slow.commit_all(WAIT).unwrap();
    slow.accept(&expired).unwrap();
    assert_eq!(slow.close(WAIT).unwrap_err().code, Code::INVALID_RECORD_STATE);
    assert!(
        matches!(&slow.take_events()[..], [ShareEvent::Acknowledged(r)] if r.offsets == std::slice::from_ref(&(1..=1)))
    );
}

#[test]
fn a_hung_worker_gives_up_its_records_and_partitions() {
    let f = Fixture::new("hung", 2, &[("share.record.lock.duration.ms", "1000")]);
    f.produce([0, 1]);
    let hung = join(&f, &[("max.poll.interval.ms", "1000"), EXPLICIT]);
    take(&hung, 2);
    let other = join(&f, &[]);
    assert_eq!(deliveries(&take(&other, 2)), [(0, 2), (0, 2)]);
    let events = hung.poll(1, POLL).unwrap();
    assert!(matches!(&events[..], [ShareEvent::Error(e)] if e.code == Code::MAX_POLL_EXCEEDED));
    until(|| hung.poll(1, POLL).ok().filter(|_| !hung.assignment().is_empty()));
}

#[test]
fn cancelled_polls_lose_nothing_and_transaction_markers_are_skipped() {
    let f = Fixture::new("cancelled", 1, &[]);
    let more = [("transactional.id", f.name), ("compression.type", "lz4")];
    let producer = Producer::new(f.properties(&more)).unwrap();
    for _ in 0..3 {
        producer.transaction(WAIT, |p| p.send(&ProducerRecord::to(f.name))).unwrap();
    }
    let consumer = AsyncShareConsumer::new(f.properties(&[])).unwrap();
    consumer.subscribe(&[f.name]).unwrap();
    let (runtime, mut all) = (wellhead::runtime().unwrap(), Vec::new());
    until(|| {
        // Each poll that has to wait is cancelled.
        runtime.block_on(async {
            tokio::select! {
                biased;
                events = consumer.poll(1) => all.extend(batches(events.unwrap())),
                () = std::future::ready(()) => tokio::time::sleep(POLL).await,
            }
        });
        (all.len() == 3).then_some(())
    });
    assert_eq!(deliveries(&all), [(0, 1), (2, 1), (4, 1)]);
    runtime.block_on(consumer.commit_all()).unwrap();
    runtime.block_on(consumer.close(WAIT)).unwrap();
}

#[test]
fn a_delay_beyond_retention_is_a_warning_and_blocks_no_other_record() {
    let f = Fixture::new("delayed", 1, &[("wellhead.share.delay.header", "due")]);
    let producer = Producer::new(f.properties(&[])).unwrap();
    let year_2100 = [("due", Some(&b"4102444800000"[..]))];
    producer.send(&ProducerRecord { headers: &year_2100, ..ProducerRecord::to(f.name) }).unwrap();
    producer.send(&ProducerRecord::to(f.name)).unwrap();
    assert_eq!(producer.flush(WAIT), 0);
    let consumer = join(&f, &[]);
    assert_eq!(deliveries(&take(&consumer, 1)), [(1, 1)]);
    let progress = f.admin.list_share_group_offsets(f.name, WAIT).unwrap().remove(0);
    assert_eq!(progress.waiting, Some(1));
    assert!(progress.warnings.concat().contains("retention.ms"), "{progress:?}");
}

#[test]
fn mistakes_get_clear_errors() {
    let f = Fixture::new("mistakes", 1, &[]);
    let consumer = ShareConsumer::new(f.properties(&[])).unwrap();
    assert!(consumer.poll(1, POLL).unwrap_err().message().contains("not subscribed"));
    assert!(consumer.subscribe(&["^jobs"]).unwrap_err().message().contains("patterns"));
    consumer.subscribe(&["absent", f.name]).unwrap();
    let event = until(|| consumer.poll(1, POLL).unwrap().pop());
    assert!(matches!(event, ShareEvent::Error(e) if e.code == Code::UNKNOWN_TOPIC_OR_PART));
    f.produce([0]);
    take(&consumer, 1);

    let wrong_type = Consumer::new(f.properties(&[("group.protocol", "consumer")])).unwrap();
    wrong_type.subscribe(&[f.name]).unwrap();
    let e = until(|| wrong_type.poll(1, POLL).ok().and(wrong_type.fatal_error()));
    assert!(e.message().contains("another type"), "{e}");
}
