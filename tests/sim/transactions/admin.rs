//! Creates the topics, then deletes records, moves replicas and replays stale markers.

use super::client::Client;
use super::{
    Checked, DATA, FSYNC, OFFSETS_TOPIC, PAGE_CACHE, STATE_TOPIC, TopicPartition, requests,
};
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_log::AppendOrigin;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};
use wellhead_wire::messages::*;
use wellhead_wire::record_frames::{encode_key, encode_value};
use wellhead_wire::records::{TransactionLogKey, TransactionLogValue};

pub async fn create_topics(client: &Client) -> Checked {
    for partition in DATA {
        let segment_bytes = client.pick(&[600, 1_500, 6_000]);
        create_topic(client, partition, segment_bytes).await?;
    }
    for key_type in [0, 1] {
        let request = || requests::find_coordinator(key_type);
        while client.call(client.any_slot(), request()).await?.is_none_or(|r| r.error_code != 0) {
            client.sleep_up_to(20).await;
        }
    }
    Ok(())
}

pub async fn create_topic(
    client: &Client,
    partition: TopicPartition,
    segment_bytes: u64,
) -> Checked {
    let request = || requests::create_topic(partition, client.nodes, segment_bytes);
    let exists = |r: CreateTopicsResponse| {
        matches!(Code(r.topics[0].error_code), Code::NO_ERROR | Code::TOPIC_ALREADY_EXISTS)
    };
    while !client.call(client.any_slot(), request()).await?.is_some_and(exists) {
        client.sleep_up_to(20).await;
    }
    Ok(())
}

/// Writes a transactional id directly into the transaction log, and waits until a restart or a
/// failover loads it. Returns false if none does.
pub async fn preset_epoch(client: &Client, id: char, producer_epoch: i16) -> Checked<bool> {
    let coordinator = client.coordinator(STATE_TOPIC, id).await;
    client.sleep_up_to(100).await;
    if let Some(node) = client.node(client.leader(coordinator))
        && let Ok(partition) = node.partition(coordinator.0, coordinator.1)
    {
        let now_ms = requests::BASE_TIMESTAMP_MS;
        let state = TransactionLogValue {
            producer_id: 1 << 40,
            producer_epoch,
            transaction_timeout_ms: 1_000,
            transaction_last_update_timestamp_ms: now_ms,
            ..Default::default()
        };
        let key = encode_key(&TransactionLogKey { transactional_id: id.into() }).expect("a key");
        let value = encode_value(&state, 1).expect("a value");
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(now_ms, Some(&key), Some(&value), NO_HEADERS).expect("the record is small");
        let mut batch = batch.finish().expect("the batch has a record");
        drop(partition.append(&mut batch, AppendOrigin::Coordinator, &*node.clock));
    }
    while !client.draining.get() {
        let request = DescribeTransactionsRequest { transactional_ids: vec![id.into()] };
        let response = client.call(client.leader(coordinator), (0, request)).await?;
        if response.is_some_and(|r| r.transaction_states[0].error_code == 0) {
            return Ok(true);
        }
        client.sleep_up_to(300).await;
    }
    Ok(false)
}

pub async fn run(client: Rc<Client>) -> Checked {
    while !client.draining.get() {
        match client.below(4) {
            0 if client.options.delete_records => delete_records(&client).await?,
            1 if client.options.reassignments && client.nodes > 1 => reassign(&client).await?,
            2 if client.options.delay_percent > 0 => send_stale_marker(&client),
            _ => {}
        }
        client.sleep_up_to(300).await;
    }
    Ok(())
}

/// Deletes records below the LSO, possibly only the first ones of a transaction.
async fn delete_records(client: &Client) -> Checked {
    let offset = {
        let history = &mut *client.history.borrow_mut();
        let last = history.fetches.iter().rfind(|fetch| fetch.partition == FSYNC);
        let offset = client.below(last.map_or(0, |f| f.last_stable_offset).max(1) as u64) as i64;
        history.deleted_to = history.deleted_to.max(offset);
        offset
    };
    let topics = vec![delete_records_request::DeleteRecordsTopic {
        name: FSYNC.0.into(),
        partitions: vec![delete_records_request::DeleteRecordsPartition {
            partition_index: FSYNC.1,
            offset,
        }],
    }];
    client.trace(format_args!("deleting {FSYNC} below {offset}"));
    let request = DeleteRecordsRequest { topics, timeout_ms: 500 };
    client.call(client.leader(FSYNC), (2, request)).await.map(drop)
}

/// Moves a data partition or a coordinator, and elects the preferred leaders.
async fn reassign(client: &Client) -> Checked {
    let internal = client.coordinator(client.pick(&[STATE_TOPIC, OFFSETS_TOPIC]), 'a').await;
    let partition = client.pick(&[internal, client.pick(&DATA)]);
    let mut replicas: Vec<i32> = (1..=client.nodes as i32).collect();
    replicas.rotate_left(client.any_slot());
    replicas.truncate(client.pick(&[2, 3, 3]));
    client.trace(format_args!("moving {partition} to {replicas:?}"));
    let topics = vec![alter_partition_reassignments_request::ReassignableTopic {
        name: partition.0.into(),
        partitions: vec![alter_partition_reassignments_request::ReassignablePartition {
            partition_index: partition.1,
            replicas: Some(replicas),
        }],
    }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    client.call(client.any_slot(), (0, request)).await?;
    let request = ElectLeadersRequest { election_type: 0, topic_partitions: None, timeout_ms: 500 };
    client.call(client.any_slot(), (2, request)).await.map(drop)
}

/// Repeats the latest marker as the previous coordinator would have sent it.
fn send_stale_marker(client: &Rc<Client>) {
    let latest = client.logs().partitions[&PAGE_CACHE].batches.iter().rev().find_map(|batch| {
        let marker = batch.marker.filter(|marker| marker.coordinator_epoch > 0)?;
        Some(write_txn_markers_request::WritableTxnMarker {
            producer_id: batch.producer_id,
            producer_epoch: batch.epoch,
            transaction_result: marker.commit,
            topics: vec![write_txn_markers_request::WritableTxnMarkerTopic {
                name: PAGE_CACHE.0.into(),
                partition_indexes: vec![PAGE_CACHE.1],
            }],
            coordinator_epoch: marker.coordinator_epoch - 1,
            ..Default::default()
        })
    });
    if let Some(marker) = latest {
        client.mark("stale transaction markers");
        client.send_late(PAGE_CACHE, &[(1, WriteTxnMarkersRequest { markers: vec![marker] })]);
    }
}
