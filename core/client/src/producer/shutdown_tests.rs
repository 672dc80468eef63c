//! Tests flushes during concurrent sends, and producers dropped without `close`.

use super::tests::{LONG, broker, producer};
use super::*;

/// `flush_dropped_producers` gives up the dropped producers of the whole process.
static FORGETTING: Mutex<()> = Mutex::new(());

/// A thread that sent and flushed waited for what all others sent meanwhile, under load for ever.
#[test]
fn flush_waits_only_for_earlier_records() {
    let (b, log) = broker(1, 0, Code::NO_ERROR);
    let p = producer(&b, &[("linger.ms", "60000")]);
    p.send(&ProducerRecord::to("t").value(b"before")).unwrap();
    let mark = p.mark();
    while p.mark().0 == mark.0 {}
    // The topic is not there, and its records wait for it.
    p.send(&ProducerRecord::to("missing").value(b"after")).unwrap();
    assert_eq!(p.flush_to(mark, LONG), 0);
    assert_eq!((log.lock()[&0].len(), p.outstanding()), (1, 1));
    assert_eq!(p.flush(Duration::from_millis(1)), 1, "a flush from here on has it to wait for");
    p.purge(true, true);
    assert_eq!(p.flush(LONG), 0);
}

#[test]
fn a_producer_that_was_dropped_delivers_what_was_sent() {
    let _alone = FORGETTING.lock();
    let (b, log) = broker(1, 0, Code::NO_ERROR);
    let p = producer(&b, &[("linger.ms", "60000")]);
    let core = Arc::downgrade(&p.0.core);
    for _ in 0..10 {
        p.send(&ProducerRecord::to("t").value(b"x")).unwrap();
    }
    drop(p);
    // It ends by itself, and not before its records have.
    while core.strong_count() > 0 {
        std::thread::sleep(Duration::from_millis(1));
    }
    assert_eq!(log.lock()[&0].len(), 10);
}

#[test]
fn a_program_that_ends_learns_what_dropped_producers_lost() {
    let _alone = FORGETTING.lock();
    let p = Producer::new([("bootstrap.servers", "embedded:nobody-for-the-forgotten")]).unwrap();
    p.send(&ProducerRecord::to("t").value(b"x")).unwrap();
    drop(p);
    assert!(flush_dropped_producers(Duration::from_millis(1)) >= 1);
}
