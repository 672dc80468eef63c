//! Tests of pruning that decide when records may be deleted. `tests/broker` tests whole nodes.

use super::*;
use wellhead_base::TopicId;

#[test]
fn a_postponed_deletion_needs_no_further_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let properties = [
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.prune.interval.ms", "3600000"),
        ("share.coordinator.write.timeout.ms", "600000"),
    ];
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let broker = crate::Broker::open(dir.path(), &properties).unwrap();
    let node = broker.node().clone();
    let coordinator = &node.shares.coordinator;

    node.runtime.block_on(async {
        // Each state record has the group's name, so a long one makes a checkpoint due.
        let group = "g".repeat(30_000).into();
        let key = SharePartitionKey { group, topic: TopicId([7; 16]), partition: 0 };
        let request = StateRequest::Initialize { state_epoch: -1, start_offset: 0 };
        for _ in 0..10 {
            coordinator.call(&key, &request).await.unwrap();
        }
        let shard = coordinator.runtime.all().into_iter().next().unwrap();
        let (log, written) = (&shard.partition.log, shard.partition.log.log_end_offset());
        assert!(shard.inspect(ShareMachine::needs_checkpoint));

        for _ in 0..2 {
            coordinator.prune(&|_| Box::pin(async { false })).await;
            assert!(!shard.inspect(ShareMachine::needs_checkpoint));
            assert_eq!(log.log_start_offset(), 0);
        }

        coordinator.prune(&|_| Box::pin(async { true })).await;
        assert!(log.log_start_offset() >= written);
    });
}
