//! A stored schema survives a restart, dies with its topic, and has the ACLs of its records.

use crate::embedded::WAIT;
use wellhead::admin::{Acl, NewTopic};
use wellhead::{Admin, Broker, Code};
use wellhead_formats::Format;
use wellhead_formats::topic_schema::{Column, SqlType, TopicSchema, Types, fetch, store};

fn start(directory: &tempfile::TempDir) -> (Broker, Admin) {
    let properties = [
        ("listeners", "PLAINTEXT://127.0.0.1:0"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let broker =
        Broker::open(directory.path(), &properties.map(|(k, v)| (k.to_owned(), v.to_owned())))
            .unwrap();
    let admin = Admin::new([("bootstrap.servers", broker.bootstrap_servers())]).unwrap();
    (broker, admin)
}

fn create(admin: &Admin, name: &str) {
    let topic =
        NewTopic { name: name.into(), partitions: 1, replication: 1, ..NewTopic::default() };
    admin.create_topics(&[topic], WAIT, false).unwrap().remove(0).1.unwrap();
}

fn add_column(admin: &Admin, topic: &str, name: &str) -> Result<(), Code> {
    let schema = TopicSchema::new(Format::Json, vec![Column::new(name, SqlType::Date)]);
    store(admin, topic, &schema, Types::Logical, WAIT).map(drop).map_err(|e| e.code)
}

fn columns(admin: &Admin, topic: &str) -> Result<usize, Code> {
    Ok(fetch(admin, topic, WAIT).map_err(|e| e.code)?.map_or(0, |schema| schema.value.len()))
}

#[test]
fn concurrent_writers_a_restart_and_a_reused_name() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, admin) = start(&directory);
    create(&admin, "t");
    std::thread::scope(|scope| {
        for letter in ["a", "é", "€"] {
            scope.spawn(|| add_column(&admin, "t", &letter.repeat(15_000)).unwrap());
        }
    });
    assert_eq!(add_column(&admin, "t", &"x".repeat(200_000)), Err(Code::INVALID_CONFIG));
    drop((admin, broker));

    let (_broker, admin) = start(&directory);
    assert_eq!(columns(&admin, "t"), Ok(3));
    let short = TopicSchema::new(Format::Text, vec![Column::new("line", SqlType::String)]);
    wellhead_formats::topic_schema::replace(&admin, "t", &short, WAIT).unwrap();
    assert_eq!(fetch(&admin, "t", WAIT).unwrap(), Some(short));
    admin.delete_topics(&["t"], WAIT).unwrap().remove(0).1.unwrap();
    assert_eq!(columns(&admin, "t"), Err(Code::UNKNOWN_TOPIC_OR_PART));
    create(&admin, "t");
    assert_eq!(columns(&admin, "t"), Ok(0));
}

#[test]
fn a_schema_has_the_acls_of_its_records() {
    const DENIED: Code = Code::TOPIC_AUTHORIZATION_FAILED;
    let directory = tempfile::tempdir().unwrap();
    let (_broker, admin) = start(&directory);
    for (topic, operation, written, read) in [
        ("read", 3, Err(DENIED), Ok(1)),
        ("write", 4, Ok(()), Ok(2)),
        ("alter-configs", 11, Err(DENIED), Err(DENIED)),
    ] {
        create(&admin, topic);
        add_column(&admin, topic, "a").unwrap();
        let only = Acl {
            resource_type: 2,
            name: topic.into(),
            pattern: 3,
            principal: "User:*".into(),
            host: "*".into(),
            operation,
            permission: 3,
        };
        admin.create_acls(&[only], WAIT).unwrap().remove(0).unwrap();
        assert_eq!((add_column(&admin, topic, "b"), columns(&admin, topic)), (written, read));
    }
}
