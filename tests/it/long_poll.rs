//! A consumer whose assignment changes during a long poll.

use crate::group_fixture::{Fixture, POLL, until};
use wellhead::{Consumer, Event, TopicPartition};

#[test]
fn an_added_partition_does_not_wait_for_the_long_poll_of_the_others() {
    let f = Fixture::new("long-poll", 2, &[]);
    let properties = [
        ("fetch.wait.max.ms", "240000"),
        ("socket.timeout.ms", "300000"),
        ("enable.auto.commit", "false"),
    ];
    let consumer = Consumer::new(f.properties(&properties)).unwrap();
    for partition in 0..2 {
        consumer.incremental_assign(&[TopicPartition::new(f.name, partition).at(0)]).unwrap();
        for offset in 0..3 {
            f.produce([partition]);
            let event = until(|| consumer.poll(1, POLL).unwrap().pop());
            let Event::Records(set) = event else { panic!("{event:?}") };
            assert_eq!((set.partition, set.last_offset()), (partition, offset));
        }
    }
}
