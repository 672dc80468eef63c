//! Tests of the controller mutation quota.

use wellhead_broker::Broker;
use wellhead_net::{Address, ConnectOptions, Connection, runtime};
use wellhead_wire::Request;
use wellhead_wire::headers::{decode_response, encode_request};
use wellhead_wire::messages::{
    AlterClientQuotasRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    alter_client_quotas_request as quotas, create_partitions_request::CreatePartitionsTopic,
    create_topics_request::CreatableTopic, delete_topics_request::DeleteTopicState,
};

/// Uses a new connection, because a throttled one is muted.
async fn ask<R: Request>(at: &Address, client: &str, version: i16, request: R) -> R::Response {
    let connection = Connection::connect(at, &ConnectOptions::default()).await.expect("connecting");
    let frame = encode_request(&request, version, 1, Some(client)).expect("a request");
    let response = connection.call(vec![frame]).await.expect("an answer");
    decode_response::<R::Response>(&response, version).expect("an answer that can be read").1
}

fn create(name: &str, num_partitions: i32, validate_only: bool) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor: -1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only }
}

#[test]
fn partitions_count_when_they_are_made_and_when_they_are_deleted() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path(), [("listeners", "127.0.0.1:0")]).expect("a broker");
    let at = Address::Tcp { host: "127.0.0.1".into(), port: broker.listen_addrs()[0].port() };
    runtime().expect("a runtime").block_on(async {
        let everybody = quotas::EntityData { entity_type: "client-id".into(), entity_name: None };
        let rate =
            quotas::OpData { key: "controller_mutation_rate".into(), value: 1.0, remove: false };
        let entry = quotas::EntryData { entity: vec![everybody], ops: vec![rate] };
        let response = ask(
            &at,
            "owner",
            1,
            AlterClientQuotasRequest { entries: vec![entry], validate_only: false },
        )
        .await;
        assert_eq!(response.entries[0].error_code, 0);

        assert_eq!(
            ask(&at, "asks", 7, create("t", 5, true)).await.throttle_time_ms,
            0,
            "nothing was made"
        );
        let created = ask(&at, "makes", 7, create("t", 5, false)).await;
        assert!(created.topics[0].error_code == 0 && created.throttle_time_ms > 0, "{created:?}");

        let grow = CreatePartitionsTopic { name: "t".into(), count: 9, assignments: None };
        let grown = ask(
            &at,
            "grows",
            3,
            CreatePartitionsRequest { topics: vec![grow], timeout_ms: 1000, validate_only: false },
        )
        .await;
        assert!(grown.results[0].error_code == 0 && grown.throttle_time_ms > 0, "{grown:?}");

        let state = DeleteTopicState { name: Some("t".into()), ..Default::default() };
        let gone = ask(
            &at,
            "deletes",
            6,
            DeleteTopicsRequest { topics: vec![state], topic_names: Vec::new(), timeout_ms: 1000 },
        )
        .await;
        assert!(gone.responses[0].error_code == 0 && gone.throttle_time_ms > 0, "{gone:?}");

        // Removing a missing quota has no effect.
        let state = DeleteTopicState { name: Some("t".into()), ..Default::default() };
        let gone = ask(
            &at,
            "repeats",
            6,
            DeleteTopicsRequest { topics: vec![state], topic_names: Vec::new(), timeout_ms: 1000 },
        )
        .await;
        assert!(gone.responses[0].error_code != 0 && gone.throttle_time_ms == 0, "{gone:?}");
    });
    broker.close().expect("it ends");
}
