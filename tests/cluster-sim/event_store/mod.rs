//! The event store workload: 16 writers withdraw from 4 accounts with ReadKey and AppendIf, between
//! aborted transactions and the records of other keys. [`history`] checks linearizability.
//!
//! Responses are lost, and requests arrive twice or reach deposed leaders. Meanwhile replicas move,
//! and key indexes are lost or corrupted. [`customers`] erases keys in between. In every third seed
//! the topic is tiered, and keeps little on the disks.
//!
//! | check | requirement |
//! |---|---|
//! | E-CHAIN | each append directly follows the last event that its writer saw |
//! | E-ONCE | the log has every acknowledged event once, and no rejected one |
//! | E-READ | a read returns a contiguous part of the final events |
//! | E-LINEAR | no read, append or conflict contradicts one that completed before it began |
//! | E-CODE | a valid version gets only conflicts and retriable errors, and a stale one is rejected |
//! | E-ERASE | an erased key is new at once, has no earlier event, and conflicts with its versions |
//! | E-GONE | after the faults, no file and no object has an erased event, unless it is quarantined |
//! | E-LIVE | after the faults, every writer appends |

mod customers;
mod history;
mod writer;

use crate::transactions::requests::{self, Session};
use crate::transactions::{Client, Protocol, Record, STATE_TOPIC, TopicPartition, batch};
use crate::world::Step;
use customers::Customer;
pub use customers::Erased;
use futures::future::{try_join, try_join_all, try_join5};
use history::{EventId, History};
use std::cell::RefCell;
use std::rc::Rc;
use wellhead_base::Code;
use wellhead_record::BuilderOptions;
use wellhead_record::partitioner::crc32;
use wellhead_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wellhead_wire::messages::create_topics_request::CreatableTopicConfig;
use wellhead_wire::messages::{AlterPartitionReassignmentsRequest, CreateTopicsResponse};
use writer::Writer;

pub const TOPIC: &str = "accounts";
const PARTITIONS: u32 = 2;
const WRITERS: usize = 16;
/// Two keys of each partition.
const ACCOUNTS: [u8; 4] = *b"abde";

const CUSTOMERS: u8 = 6;

pub async fn run(client: Rc<Client>, erased: Rc<Erased>, is_tiered: bool) -> Step {
    create_topic(&client, is_tiered).await?;
    client.ready.set(true);
    let history = RefCell::new(History::default());
    let writers = try_join_all((0..WRITERS).map(|_| Writer::new(&client, &history).run(is_tiered)));
    let readers = try_join_all(ACCOUNTS.map(|a| Writer::new(&client, &history).watch(a)));
    let customers = try_join_all((0..CUSTOMERS).map(|n| Customer::new(&client, &erased, n).run()));
    try_join5(
        try_join(writers, customers),
        readers,
        abort_transactions(&client),
        write_other_keys(&client),
        reassign(&client),
    )
    .await?;
    for account in ACCOUNTS {
        let chain = fetch_chain(&client, account).await?;
        let checked = history.borrow().check(account, &chain);
        checked.map_err(|violation| format!("{violation} (account {})", char::from(account)))?;
    }
    Ok(())
}

fn partition_of(key: u8) -> TopicPartition {
    TopicPartition(TOPIC, (crc32(&[key]) % PARTITIONS) as i32)
}

async fn create_topic(client: &Client, is_tiered: bool) -> Step {
    let segment_bytes = client.pick(&[2_000, 20_000, 1 << 20]);
    let mut create = requests::create_topic(TopicPartition(TOPIC, 0), client.nodes, segment_bytes);
    let topic = &mut create.1.topics[0];
    topic.num_partitions = PARTITIONS as i32;
    let mut configs =
        vec![("wellhead.key.index", "true"), ("wellhead.key.partitioner", "consistent")];
    if is_tiered {
        let local_bytes = client.pick(&["0", "3000", "-2"]);
        configs.extend([("remote.storage.enable", "true"), ("local.retention.bytes", local_bytes)]);
    }
    for (name, value) in configs {
        topic.configs.push(CreatableTopicConfig { name: name.into(), value: Some(value.into()) });
    }
    let exists = |r: CreateTopicsResponse| {
        matches!(Code(r.topics[0].error_code), Code::NONE | Code::TOPIC_ALREADY_EXISTS)
    };
    while !client.call(client.any_slot(), create.clone()).await?.is_some_and(exists) {
        client.sleep_up_to(20).await;
    }
    while client.node(0).is_none_or(|node| node.topic(STATE_TOPIC).is_none()) {
        client.call(client.any_slot(), requests::find_coordinator(1)).await?;
        client.sleep_up_to(20).await;
    }
    Ok(())
}

/// Writes to the accounts in transactions that are aborted or time out.
async fn abort_transactions(client: &Client) -> Step {
    let coordinator = client.coordinator(STATE_TOPIC, 'a').await;
    while !client.draining.get() {
        client.sleep_up_to(600).await;
        let new = Session::new('a', Protocol::V2);
        let granted = client.call(client.leader(coordinator), new.init(500)).await?;
        let Some(granted) = granted.filter(|r| r.error_code == 0) else { continue };
        let session =
            Session { producer_id: granted.producer_id, epoch: granted.producer_epoch, ..new };
        let record = Record { key: client.pick(&ACCOUNTS), ..Record::default() };
        let partition = partition_of(record.key);
        client.call(client.leader(partition), session.produce(partition, 0, &[record])).await?;
        client.sleep_up_to(100).await;
        client.call(client.leader(coordinator), session.end(false)).await?;
    }
    Ok(())
}

/// Fills the index's tables, so that they are written as runs.
async fn write_other_keys(client: &Client) -> Step {
    while !client.draining.get() {
        client.sleep_up_to(400).await;
        let partition = partition_of(client.pick(&ACCOUNTS));
        let keys = (200..=255).filter(|key| partition_of(*key) == partition);
        let records: Vec<_> = keys.map(|key| Record { key, ..Record::default() }).collect();
        let request = requests::produce(partition, BuilderOptions::default(), &records);
        client.call(client.leader(partition), request).await?;
    }
    Ok(())
}

async fn reassign(client: &Client) -> Step {
    while client.options.reassignments && !client.draining.get() {
        let first = client.any_slot();
        let slots = first..first + client.pick(&[2, 3, 3]);
        let partitions = vec![ReassignablePartition {
            partition_index: client.below(PARTITIONS.into()) as i32,
            replicas: Some(slots.map(|slot| (slot % client.nodes) as i32 + 1).collect()),
        }];
        let topics = vec![ReassignableTopic { name: TOPIC.into(), partitions }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        client.call(client.any_slot(), (0, request)).await?;
        client.sleep_up_to(2_000).await;
    }
    Ok(())
}

/// An account's events as a Kafka consumer reads them, up to a record that is written now.
async fn fetch_chain(client: &Client, account: u8) -> Step<Vec<EventId>> {
    let partition = partition_of(account);
    let sentinel = [Record { key: account, id: -1, ..Record::default() }];
    let (mut chain, mut offset) = (Vec::new(), 0);
    loop {
        client.sleep_up_to(5).await;
        let (leader, fetch) =
            (client.leader(partition), requests::fetch(partition, offset, 1 << 20));
        let response = client.call(leader, fetch).await?;
        let bytes = response.and_then(|mut r| r.responses.pop()?.partitions.pop()?.records);
        // The damage of a disk is visible to consumers until the replica is repaired.
        let batches = batch::decode(partition, &bytes.unwrap_or_default()).unwrap_or_default();
        let Some(last) = batches.last() else {
            let request = requests::produce(partition, BuilderOptions::default(), &sentinel);
            client.call(leader, request).await?;
            continue;
        };
        offset = last.next_offset;
        let records = batches.iter().filter(|b| !b.transactional).flat_map(|b| &b.records);
        for record in records.filter(|record| record.key == account) {
            if record.id == sentinel[0].id {
                return Ok(chain);
            }
            chain.push(record.id);
        }
    }
}
