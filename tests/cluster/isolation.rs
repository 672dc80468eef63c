//! The responses of a node that is isolated from its cluster but still reachable by clients.

use crate::workload::{admin, ask};
use crate::{STUCK, until};
use wellhead_base::Code;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wellhead_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use wellhead_wire::messages::{
    FetchRequest, FindCoordinatorRequest, HeartbeatRequest, MetadataRequest, ProduceRequest,
};

/// Waits until the node `id` at `address` keeps no client of the topic `t` or of a group.
pub fn await_self_fencing(address: &str, id: i32) {
    let all = MetadataRequest { topics: None, ..Default::default() };
    let response = until("it sends changes to another node", || {
        let response = ask(address, &all, 12)?;
        assert!(response.controller_id >= 0, "Kafka's clients would wait for a controller");
        (response.controller_id != id).then_some(response)
    });
    until("a new client that knows only this node hears of the new leaders at once", || {
        let response = admin(address).metadata(Some("t"), STUCK).ok()?;
        response.topics.first()?.partitions.iter().all(|p| p.leader != id).then_some(())
    });
    let t = response.topics.iter().filter(|t| t.name.as_deref() == Some("t"));
    for led in t.flat_map(|t| &t.partitions).filter(|p| p.leader_id == id) {
        let partition = led.partition_index;
        let gives_way = |code: i16| (Code(code) == Code::NOT_LEADER_FOR_PARTITION).then_some(());
        until("it takes no records", || gives_way(produced(address, partition)?));
        let (_, end) = until("what it has can be read", || {
            fetched(address, partition, 0).filter(|(code, _)| *code == 0)
        });
        until("it does not call that all", || gives_way(fetched(address, partition, end)?.0));
    }
    for group_id in (0..30).map(|n| format!("quiet-{n}")) {
        let whose = FindCoordinatorRequest { key: group_id.clone(), ..Default::default() };
        until("it names itself for no group", || {
            ask(address, &whose, 3).filter(|found| found.node_id != id)
        });
        let beat = HeartbeatRequest { group_id, ..Default::default() };
        let elsewhere = [Code::NOT_COORDINATOR, Code::COORDINATOR_NOT_AVAILABLE];
        until("it keeps no member", || {
            ask(address, &beat, 4).filter(|r| elsewhere.contains(&Code(r.error_code)))
        });
    }
}

/// The code of a request with acks=1 and without records, of which a leader says just that.
fn produced(address: &str, index: i32) -> Option<i16> {
    let partition_data = vec![PartitionProduceData { index, records: None }];
    let topic_data =
        vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let response = ask(address, &ProduceRequest { acks: 1, topic_data, ..Default::default() }, 9)?;
    Some(response.responses.first()?.partition_responses.first()?.error_code)
}

/// The code of a fetch, and the end of the log.
fn fetched(address: &str, partition: i32, fetch_offset: i64) -> Option<(i16, i64)> {
    let partitions = vec![FetchPartition { partition, fetch_offset, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }];
    let response = ask(address, &FetchRequest { topics, ..Default::default() }, 12)?;
    let response = response.responses.first()?.partitions.first()?;
    Some((response.error_code, response.high_watermark))
}
