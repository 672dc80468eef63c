//! A `read_committed` share group on the `fsync` topic, with a dead-letter topic. Its members
//! accept, release and reject records, hang, and disconnect. In some seeds it is a queue.

use super::client::Client;
use super::{Checked, DEAD_LETTERS, FSYNC, admin, requests};
use std::rc::Rc;
use wellhead_base::{Code, TopicId};
use wellhead_record::Batches;
use wellhead_wire::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic,
};
use wellhead_wire::messages::*;

const GROUP: &str = "queue";
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// Ends when every record from before the end of the faults is finished.
pub async fn run(client: Rc<Client>) -> Checked {
    admin::create_topic(&client, DEAD_LETTERS, 1 << 20).await?;
    while client
        .call(client.any_slot(), configure(client.options.is_queue))
        .await?
        .is_none_or(|r| r.responses[0].error_code != 0)
    {
        client.sleep_up_to(20).await;
    }
    for _ in 0..2 {
        client.spawn("share member", run_member(client.clone()));
    }
    while !client.draining.get() {
        client.sleep_up_to(50).await;
    }
    let end = client.logs().partitions[&FSYNC].end();
    while start_offset(&client).await? < Some(end) {
        client.sleep_up_to(50).await;
    }
    client.history.borrow_mut().queue.finished_to = Some(end);
    read_dead_letters(&client).await
}

async fn run_member(client: Rc<Client>) -> Checked {
    while client.history.borrow().queue.finished_to.is_none() {
        let slot = client.leader(FSYNC);
        // Group configs reach the nodes one after another.
        let configured =
            client.node(slot).filter(|n| !n.metadata.image().group_configs(GROUP).is_empty());
        let topic = configured.and_then(|node| node.topic(FSYNC.0));
        if let Some(topic) = topic {
            run_session(&client, slot, topic.id).await?;
        }
        client.sleep_up_to(30).await;
    }
    Ok(())
}

async fn run_session(client: &Client, slot: usize, topic_id: TopicId) -> Checked {
    let Some(mut connection) = client.connect(slot) else { return Ok(()) };
    let (member, mut decided) = (client.below(u64::MAX), Vec::<(i64, i8)>::new());
    for share_session_epoch in 0.. {
        let batches = decided.iter().map(|&(offset, kind)| AcknowledgementBatch {
            first_offset: offset,
            last_offset: offset,
            acknowledge_types: vec![kind],
            reason: None,
            ..Default::default()
        });
        let partition = FetchPartition {
            partition_index: 0,
            acknowledgement_batches: batches.collect(),
            ..Default::default()
        };
        let request = ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(member.to_string()),
            share_session_epoch,
            queue_protocol: client.options.is_queue && member % 4 > 0,
            max_wait_ms: client.pick(&[20, 200]),
            max_records: client.pick(&[1, 5, 100]),
            share_acquire_mode: client.pick(&[0, 1]),
            topics: vec![FetchTopic { topic_id, partitions: vec![partition] }],
            ..Default::default()
        };

        let accepted = decided.iter().filter(|d| d.1 == ACCEPT).map(|d| d.0);
        client.history.borrow_mut().queue.accepted.extend(accepted);
        let sent = client.tick();
        let response = client.call_on(&mut connection, (2, request)).await?;
        let Some(data) = response.and_then(|mut r| r.responses.pop()?.partitions.pop()) else {
            break;
        };

        let (codes, acquired) =
            ([data.acknowledge_error_code, data.error_code].map(Code), data.acquired_records);
        client.trace(format_args!(
            "share fetch on machine {slot}: {decided:?} {codes:?} {acquired:?}"
        ));
        {
            let queue = &mut client.history.borrow_mut().queue;
            for lost in &data.lost_records {
                decided.retain(|d| !(lost.first_offset..=lost.last_offset).contains(&d.0));
            }
            for (offset, _) in decided.drain(..).filter(|d| d.1 != RELEASE && codes[0].is_ok()) {
                client.mark("share acknowledgements confirmed");
                if queue.confirmed.insert(offset, client.tick()).is_some() {
                    return Err(format!("S-ONCE offset {offset} was confirmed twice"));
                }
            }

            for offset in acquired.iter().flat_map(|a| a.first_offset..=a.last_offset) {
                let confirmed = queue.confirmed.get(&offset).is_some_and(|tick| *tick < sent);
                if confirmed && client.logs().is_current(FSYNC, slot, sent) {
                    return Err(format!("S-ONCE offset {offset} was delivered after it finished"));
                }
                queue.delivered.insert(offset);
                decided.push((offset, client.pick(&[ACCEPT, ACCEPT, ACCEPT, RELEASE, REJECT])));
            }
            if !codes[1].is_ok() || client.fault(2) || queue.finished_to.is_some() {
                break;
            }
        }

        client.sleep_up_to(if client.fault(2) { 2_000 } else { 10 }).await;
    }
    Ok(())
}

fn configure(is_queue: bool) -> (i16, AlterConfigsRequest) {
    use alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let configs = [
        ("wellhead.queue.topics", if is_queue { FSYNC.0 } else { "" }),
        ("share.auto.offset.reset", "earliest"),
        ("share.isolation.level", "read_committed"),
        ("share.record.lock.duration.ms", "1000"),
        ("share.delivery.count.limit", "3"),
        ("wellhead.share.retry.backoff.ms", "10"),
        ("errors.deadletterqueue.topic.name", DEAD_LETTERS.0),
        ("errors.deadletterqueue.copy.record.enable", "true"),
    ];
    let configs =
        configs.map(|(k, v)| AlterableConfig { name: k.into(), value: Some(v.into()) }).into();
    let group = AlterConfigsResource { resource_type: 32, resource_name: GROUP.into(), configs };
    (2, AlterConfigsRequest { resources: vec![group], validate_only: false })
}

async fn start_offset(client: &Client) -> Checked<Option<i64>> {
    use describe_share_group_offsets_request::*;
    let topic =
        DescribeShareGroupOffsetsRequestTopic { topic_name: FSYNC.0.into(), partitions: vec![0] };
    let group =
        DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: Some(vec![topic]) };
    let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
    let response = client.call(client.any_slot(), (1, request)).await?;
    Ok(response
        .and_then(|mut r| Some(r.groups.pop()?.topics.pop()?.partitions.pop()?.start_offset)))
}

async fn read_dead_letters(client: &Client) -> Checked {
    let records = loop {
        // A new leader answers this only once its high watermark is current.
        let slot = client.leader(DEAD_LETTERS);
        let listed = client.call(slot, requests::latest_offset(DEAD_LETTERS)).await?;
        let fetched = client.call(slot, requests::fetch(DEAD_LETTERS, 0, i32::MAX)).await?;
        if listed.is_some_and(|r| r.topics[0].partitions[0].error_code == 0)
            && let Some(data) = fetched.and_then(|mut r| r.responses.pop()?.partitions.pop())
            && data.error_code == 0
        {
            break data.records.unwrap_or_default();
        }
        client.sleep_up_to(20).await;
    };
    for batch in Batches::new(&records).flatten() {
        for record in batch.records(&mut Vec::new(), 1 << 20).into_iter().flatten().flatten() {
            let header = record.headers().find(|(name, _)| *name == b"__dlq.errors.offset");
            let offset =
                header.and_then(|(_, value)| str::from_utf8(value?).ok()?.parse::<i64>().ok());
            client.mark("dead letters");
            client.history.borrow_mut().queue.dead_letters.extend(offset);
        }
    }
    Ok(())
}
