//! `read_committed` consumers on leaders and followers, and a reader of committed offsets.

use super::client::Client;
use super::history::{Fetch, OffsetFetch};
use super::{Checked, DATA, FSYNC, OFFSETS_TOPIC, PAGE_CACHE, TopicPartition, batch, requests};
use std::rc::Rc;
use wellhead_wire::messages::OffsetFetchRequest;
use wellhead_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;

/// Fetches from random replicas and offsets, mostly near the end.
pub async fn run(client: Rc<Client>) -> Checked {
    while !client.draining.get() {
        let partition = client.pick(&DATA);
        let end = client.logs().partitions[&partition].end();
        let offset = (end - client.below(client.pick(&[10, 30, end as u64 + 1])) as i64).max(0);
        let max_bytes = client.pick(&[1, 400, 3_000]);
        fetch(&client, partition, client.any_slot(), offset, max_bytes).await?;
        client.sleep_up_to(60).await;
    }
    Ok(())
}

pub async fn run_offset_reader(client: Rc<Client>) -> Checked {
    while !client.draining.get() {
        let group = b'a' + client.below(client.options.producers.into()) as u8;
        fetch_offset(&client, group.into(), client.chance(60)).await?;
        client.sleep_up_to(120).await;
    }
    Ok(())
}

/// Reads every replica to its end, and every group's stable offset.
pub async fn read_all_replicas(client: Rc<Client>) -> Checked {
    for partition in DATA {
        let end = client.logs().partitions[&partition].end();
        for slot in 0..client.nodes {
            let mut offset = 0;
            while offset < end && client.logs().partitions[&partition].replicas.contains_key(&slot)
            {
                if partition == FSYNC {
                    offset = offset.max(client.history.borrow().deleted_to);
                }
                match fetch(&client, partition, slot, offset, 1 << 20).await? {
                    Some(next) => offset = next,
                    None => client.sleep_up_to(50).await,
                }
            }
        }
    }
    for group in (b'a'..).take(client.options.producers.into()) {
        while !fetch_offset(&client, group.into(), true).await? {
            client.sleep_up_to(50).await;
        }
    }
    Ok(())
}

/// Returns the next offset to fetch, if a batch arrived.
async fn fetch(
    client: &Client,
    partition: TopicPartition,
    slot: usize,
    offset: i64,
    max_bytes: i32,
) -> Checked<Option<i64>> {
    let (sent, lists) = (client.tick(), client.chance(20));
    let list = async || -> Checked<Option<i64>> {
        let request = requests::latest_offset(partition);
        let response = if lists { client.call(slot, request).await? } else { None };
        Ok(response.map(|r| r.topics[0].partitions[0].offset).filter(|offset| *offset >= 0))
    };

    let loaded_end = client.logs().partitions[&partition].replicas.get(&slot).map(|r| r.loaded_end);
    let before = list().await?;
    let response = client.call(slot, requests::fetch(partition, offset, max_bytes)).await?;
    let data = response.and_then(|mut r| r.responses.pop()?.partitions.pop());
    let Some(data) = data.filter(|data| data.error_code == 0) else { return Ok(None) };

    let (received, end) = (client.tick(), client.logs().partitions[&partition].end());
    let listed = [before, list().await?];
    let current = client.logs().is_current(partition, slot, sent);
    if partition == PAGE_CACHE && !current {
        // The node's plain records may be lost, and their offsets reused.
        return Ok(None);
    }

    let aborted = data.aborted_transactions.unwrap_or_default();
    let fetch = Fetch {
        partition,
        slot,
        received,
        offset,
        high_watermark: data.high_watermark,
        last_stable_offset: data.last_stable_offset,
        exact_lso: current && loaded_end <= Some(data.high_watermark),
        listed,
        volatile_from: if partition == PAGE_CACHE { end } else { i64::MAX },
        aborted: aborted.iter().map(|a| (a.producer_id, a.first_offset)).collect(),
        batches: batch::decode(partition, &data.records.unwrap_or_default())?,
    };

    let next = fetch.batches.last().map(|b| b.next_offset);
    client.mark("read_committed fetches");
    client.trace(format_args!(
        "fetched {partition} on {slot}: {offset}..{next:?}, LSO {}, watermark {}, aborted {:?}",
        fetch.last_stable_offset, fetch.high_watermark, fetch.aborted
    ));
    client.history.borrow_mut().fetches.push(fetch);
    Ok(next)
}

/// Returns whether the request succeeded.
async fn fetch_offset(client: &Client, group: char, require_stable: bool) -> Checked<bool> {
    let coordinator = client.coordinator(OFFSETS_TOPIC, group).await;
    let topic = OffsetFetchRequestTopic { name: FSYNC.0.into(), partition_indexes: vec![0] };
    let request = OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![topic]),
        require_stable,
        ..Default::default()
    };
    let (slot, sent) = (client.leader(coordinator), client.tick());
    let response = client.call(slot, (7, request)).await?.filter(|r| r.error_code == 0);
    let data = response.and_then(|mut r| r.topics.pop()?.partitions.pop());
    let Some(data) = data.filter(|data| data.error_code == 0) else { return Ok(false) };
    let fetch = OffsetFetch {
        group,
        sent,
        received: client.tick(),
        stable: require_stable,
        offset: data.committed_offset,
    };
    client.trace(format_args!("{fetch:?} on {slot}"));
    client.history.borrow_mut().offset_fetches.push(fetch);
    Ok(true)
}
