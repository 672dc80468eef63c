//! ACLs, budgets, paths and secrets: a query cannot do more than its owner, nor hurt the node.

use super::statements::execute_request;
use super::*;
use crate::server::FULL_DISK;
use serde_json::json;
use wellhead_broker::extension::{CLUSTER, Kind, Operation};
use wellhead_client::admin::{Acl, AclFilter, Quota, ScramChange};

pub(super) const SECURED: [(&str, &str); 1] = [("listeners", "SASL_PLAINTEXT://127.0.0.1:0")];

pub(super) fn log_in(broker: &Broker, root: &User, name: &str) -> User {
    root.admin.set_password(name, "hunter2", TIMEOUT).unwrap();
    User::new(&[
        ("bootstrap.servers", &broker.listen_addrs()[0].to_string()),
        ("security.protocol", "sasl_plaintext"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", name),
        ("sasl.password", "hunter2"),
    ])
}

pub(super) fn delete_user(root: &User, name: &str) {
    let changes = [1, 2].map(|mechanism| (name.to_owned(), ScramChange::Delete { mechanism }));
    root.admin.alter_scram(&changes, TIMEOUT).unwrap().remove(0).1.unwrap();
}

pub(super) fn allow(root: &User, user: &str, operation: Operation, name: &str) {
    let acl = Acl {
        resource_type: if name == CLUSTER { Kind::Cluster } else { Kind::Topic } as i8,
        name: name.to_owned(),
        pattern: 3,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: operation as i8,
        permission: 3,
    };
    root.admin.create_acls(&[acl], TIMEOUT).unwrap().remove(0).unwrap();
}

#[test]
fn a_query_has_the_current_acls_of_its_creator() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let [ann, bob] = ["ann", "bob"].map(|name| log_in(&broker, &root, name));
    root.run(ORDERS);
    for (error, operation, resource) in [
        ("on CLUSTER", Operation::Create, CLUSTER),
        ("no stream or table orders", Operation::Describe, "orders"),
        ("on TOPIC orders", Operation::Read, "orders"),
        ("on TOPIC totals", Operation::Write, "totals"),
    ] {
        ann.refused(TOTALS, error);
        allow(&root, "ann", operation, resource);
    }
    assert_eq!(ann.run(TOTALS).message, "Created materialized view totals");
    assert_eq!(root.order("tea", 1)["n"], 1);
    ann.refused("INSERT INTO orders VALUES ('tea', 1)", "on TOPIC orders");
    ann.refused("DROP TABLE totals DELETE TOPIC", "on TOPIC totals");

    allow(&root, "bob", Operation::Create, CLUSTER);
    let replace = TOTALS.replace("CREATE", "CREATE OR REPLACE");
    let statements = ["PAUSE totals", "DROP TABLE totals", "EXPLAIN totals"];
    let hidden = "has no stream, table, query or sink totals";
    for statement in statements {
        bob.refused(statement, hidden);
    }
    bob.refused_pull("totals", &[], hidden);
    bob.refused("SELECT * FROM totals", "no stream or table totals");
    assert_eq!(bob.run("DROP TABLE IF EXISTS totals").message, "totals does not exist");
    assert!(bob.query("totals").is_null() && bob.column("SHOW TABLES", "name").is_empty());
    allow(&root, "bob", Operation::Describe, "totals");
    for statement in statements.into_iter().chain([&*replace]) {
        assert_eq!(bob.refused(statement, "another owner"), Code::CLUSTER_AUTHORIZATION_FAILED);
    }
    bob.refused_pull("totals", &[], "on TOPIC totals");
    let code = bob.refused("SELECT * FROM totals WHERE item = 'tea'", "totals");
    assert_eq!(code, Code::TOPIC_AUTHORIZATION_FAILED);
    allow(&root, "bob", Operation::Read, "totals");
    assert_eq!(bob.column("SELECT * FROM totals", "n"), [1]);
    let as_node = br#"{"v2":{"sync":{"known":{"session":0,"changes":0}}}}"#;
    assert_eq!(
        bob.admin.extension_request(as_node, TIMEOUT).unwrap_err().code,
        Code::INVALID_REQUEST
    );

    let orders = AclFilter { name: Some("orders".to_owned()), ..AclFilter::default() };
    root.admin.delete_acls(&[orders], TIMEOUT).unwrap();
    ann.await_state("totals", "failed", "User:ann needs an ACL");
    root.run("INSERT INTO orders VALUES ('tea', 2)");
    assert_eq!(root.client.catch_up(TIMEOUT).unwrap_err().code, Code::STATE);
    allow(&root, "ann", Operation::Read, "orders");
    ann.await_state("totals", "running", "");
    assert_eq!(root.order("tea", 4)["n"], 7);

    delete_user(&root, "ann");
    root.await_state("totals", "failed", "User:ann was deleted");
    root.run("ALTER TABLE totals OWNER TO CURRENT_USER");
    assert_eq!(root.order("tea", 8)["n"], 15);
}

#[test]
fn a_query_has_the_quotas_of_its_creator() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &[SECURED[0], ("super.users", "User:ann")]);
    root.run(ORDERS);
    log_in(&broker, &root, "ann").run(COPIES);
    // Four seconds of the quota, of which one is the burst. Random text resists compression.
    let mut rng = wellhead_base::env::Rng::seeded(1);
    let large: String = (0..2_000).map(|_| char::from(b'a' + rng.below(26) as u8)).collect();
    for key in ["producer_byte_rate", "consumer_byte_rate"] {
        let set_quota = |value| {
            let entity = vec![("user".into(), Some("ann".into()))];
            let quota = Quota { entity, key: key.into(), value };
            root.admin.alter_quotas(&[quota], TIMEOUT).unwrap().remove(0).unwrap();
        };
        set_quota(Some(500.0));
        let began = Instant::now();
        // The first record ends a fetch that began without the quota.
        for item in ["tea", &large, "cake"] {
            root.run(&format!("INSERT INTO orders VALUES ('{item}', 1)"));
            root.client.catch_up(TIMEOUT).unwrap();
        }
        // This is a lower bound, so a slow machine cannot fail it.
        assert!(began.elapsed() > Duration::from_secs(2), "{key} had no effect");
        set_quota(None);
    }
    assert_eq!(root.values("copies").len(), 6);
    assert_eq!(root.query("copies")["restarts"], 0);
}

#[test]
fn a_query_stops_while_disk_space_is_low_and_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap();
    let (_broker, user) = open(&path, &[]);
    user.run(&[ORDERS, TOTALS].concat());
    *FULL_DISK.lock() = Some(path);
    user.await_state("totals", "failed", "kept for the log");
    user.run("INSERT INTO orders VALUES ('tea', 1)");
    assert_eq!(user.client.catch_up(TIMEOUT).unwrap_err().code, Code::STATE);
    assert_eq!(user.refused_pull("totals", &[], "kept for the log"), Code::FS);
    assert_eq!(user.values("totals"), [""; 0]);
    *FULL_DISK.lock() = None;
    user.await_state("totals", "running", "");
    assert_eq!(user.order("tea", 2)["n"], 3);
}

#[test]
fn the_server_opens_only_its_own_registry_and_stores_no_secret() {
    let [directory, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (registry, _) = open(other.path(), &[("registry.listeners", "127.0.0.1:0")]);
    let url = registry.registry_url().unwrap();
    let with_password = url.replace("://", "://node:hunter2@");
    let property = ("wellhead.queries.schema.registry.url", with_password.as_str());
    let (broker, root) = open(directory.path(), &[SECURED[0], property]);
    let in_avro = TOTALS.replace(" AS SELECT", " WITH (format = 'avro') AS SELECT");
    root.run(ORDERS);
    let ann = log_in(&broker, &root, "ann");
    allow(&root, "ann", Operation::Create, CLUSTER);
    ["orders", "totals"].iter().for_each(|topic| allow(&root, "ann", Operation::All, topic));
    for operation in [Operation::Read, Operation::Write] {
        ann.refused(&in_avro, "_schemas");
        allow(&root, "ann", operation, "_schemas");
    }
    ann.run(&in_avro);
    assert_eq!(ann.order("tea", 1)["n"], 1);
    assert_eq!(ann.client.catalog(None, TIMEOUT).unwrap().registry.as_ref(), Some(&url));
    let topics = root.topics();
    for topic in topics.iter().filter(|t| t.starts_with(PREFIX) || t.ends_with("_catalog")) {
        assert!(!root.values(topic).concat().contains("hunter2"), "{topic}");
    }

    let declare =
        |option| format!("CREATE STREAM s WITH (partitions = 1, format = 'avro', {option})");
    root.refused(&declare(format!("registry = '{url}'")), "opens no path or URL");
    let path = other.path().join("s.avsc");
    let schema = json!({"type": "record", "name": "s", "fields": [{"name": "n", "type": "long"}]});
    std::fs::write(&path, schema.to_string()).unwrap();
    let text = declare(format!("schema_file = '{}'", path.display()));
    let sent = root.connection.lock().with_dialect(&text);
    let refused = root.send(&execute_request(&sent, 1)).unwrap_err();
    assert_eq!(refused.code, Code::POLICY_VIOLATION);
    root.run(&text);
    assert_eq!(root.column("DESCRIBE s", "column"), ["n"]);
}

#[cfg(feature = "parquet")]
#[test]
fn a_sink_needs_a_connection_that_lists_its_owner() {
    let [directory, lake] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let url = format!("file://{}", lake.path().display());
    let open_for = |users| {
        let connection = [
            ("wellhead.connection.lake.url", &*url),
            ("wellhead.connection.lake.principals", users),
        ];
        open(directory.path(), &[&SECURED[..], &connection].concat())
    };
    let sink = |name| format!("CREATE SINK {name} FROM orders WITH (connection = 'lake')");
    let (broker, root) = open_for("User:ann");
    root.run(ORDERS);
    allow(&root, "*", Operation::Create, CLUSTER);
    allow(&root, "*", Operation::Read, "orders");
    log_in(&broker, &root, "bob").refused(&sink("a"), "User:bob");
    assert_eq!(log_in(&broker, &root, "ann").run(&sink("a")).message, "Created sink a");
    root.refused("ALTER SINK a OWNER TO bob", "a keeps its owner, because User:bob");
    root.refused(&sink("b"), "the sink a already writes");
    root.refused("DROP STREAM orders", "DROP SINK a first");
    drop((root, broker));

    let (_broker, root) = open_for("User:bob");
    root.await_state("a", "failed", "User:ann");
    assert_eq!(root.column("SHOW SINKS", "name"), ["a"]);
    assert_eq!(root.run("DROP SINK a").message, "Dropped sink a");
}

#[test]
fn a_query_waits_until_a_node_has_memory_for_it() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) =
        open(directory.path(), &[("wellhead.queries.node.memory.bytes", "100000000")]);
    user.run(&[ORDERS, COPIES, TOTALS].concat());
    user.await_state("totals", "pending", "wellhead.queries.node.memory.bytes");
    user.run("PAUSE copies");
    assert_eq!(user.order("tea", 1)["n"], 1);
    // A query's state reaches the catalog's leader with a later heartbeat.
    user.await_state("totals", "running", "");
    user.run("RESUME copies");
    assert_eq!(user.column("SHOW QUERIES", "state"), ["pending", "running"]);
    user.run("CREATE OR REPLACE STREAM copies WITH (memory = '8 MiB') AS SELECT * FROM orders");
    user.await_state("copies", "running", "");
    assert_eq!(user.column("SHOW QUERIES", "state"), ["running", "running"]);
}

#[test]
fn a_query_that_cannot_keep_its_budget_fails_alone() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS].concat());
    let list = |name, memory| {
        user.run(&format!(
            "CREATE OR REPLACE MATERIALIZED VIEW {name} WITH (memory = '{memory}') AS
             SELECT item, cardinality(collect(repeat(item, n))) AS n FROM orders GROUP BY item"
        ))
    };
    list("hog", "256 MiB");
    list("capped", "8 MiB");
    user.run(&format!("INSERT INTO orders VALUES {}", ["('tea', 30000)"; 100].join(",")));
    user.client.catch_up(TIMEOUT).unwrap();
    // The cause is in the column `error`, and in `warnings` after a restart.
    until("the full group", || user.query("capped").to_string().contains("is full"));
    // Under a lower budget, the stored group is too large to load from disk.
    list("hog", "8 MiB");
    user.run("INSERT INTO orders VALUES ('tea', 0)");
    user.await_state("hog", "failed", "state.max.bytes");
    user.run("DROP TABLE hog");
    assert_eq!(user.order("tea", 1)["n"], 3_000_001);
    assert_eq!(user.query("totals")["restarts"], 0);
}

#[test]
fn a_larger_budget_with_backfill_recovers_the_rows_of_a_table() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(ORDERS);
    let list = |options: &str| {
        user.run(&format!(
            "CREATE OR REPLACE MATERIALIZED VIEW lists WITH ({options}) AS
             SELECT item, cardinality(collect(repeat(item, total))) AS n
             FROM (SELECT item, n, max(n) AS total FROM orders GROUP BY item, n) GROUP BY item"
        ));
        user.client.catch_up(TIMEOUT).unwrap();
        user.column("SELECT n FROM lists WHERE item = 'tea'", "n")
    };
    let rows: Vec<_> = (0..20).map(|n| format!("('tea', {})", 30_000 + n)).collect();
    user.run(&format!("INSERT INTO orders VALUES {}", rows.join(",")));
    assert!(list("memory = '8 MiB'")[0].as_i64() < Some(20));
    until("the dead letters", || user.query("lists")["dead_letters"].as_i64() > Some(0));
    assert_eq!(list("memory = '64 MiB', backfill = true"), [20]);
    until("their removal", || user.query("lists")["dead_letters"] == 0);
}

#[test]
fn a_transient_query_fails_beyond_its_budget() {
    use wellhead_streams::run::{Query, Until};
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&format!("{ORDERS} INSERT INTO orders VALUES {}", ["('tea', 100000)"; 10].join(",")));
    let builder = wellhead_streams_sql::build::Builder::new();
    let select = builder.sql(&format!("{ORDERS} SELECT repeat(item, n) AS x FROM orders")).unwrap();
    let (node, plan) = (select.stream().unwrap().node(), builder.plan().unwrap());
    let run = |bytes: usize| {
        let mut client = user.properties.clone();
        client.push(("state.max.bytes".into(), bytes.to_string()));
        Query::open(&plan, node, &client, Until::Now, TIMEOUT)?.into_result(usize::MAX, || true)
    };
    assert_eq!(run(64 << 20).unwrap().unwrap().len(), 10);
    assert_eq!(run(8 << 20).unwrap_err().code, Code::CRIT_SYS_RESOURCE);
}

#[test]
fn a_transient_join_returns_between_the_steps_of_one_batch() {
    use wellhead_streams::run::{Query, Until};
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let stream = "CREATE STREAM t (k int, n int) WITH (partitions = 1);";
    user.run(&format!("{stream} INSERT INTO t VALUES {}", ["(1, 1)"; 200].join(",")));
    let builder = wellhead_streams_sql::build::Builder::new();
    let join = "SELECT count(*) AS c FROM t a JOIN t b ON a.k = b.k GROUP BY a.n + b.n";
    let node = builder.sql(&format!("{stream} {join}")).unwrap().table().unwrap().node();
    let mut client = user.properties.clone();
    client.push(("state.max.bytes".into(), (4 << 20).to_string()));
    let plan = builder.plan().unwrap();
    let mut query = Query::open(&plan, node, &client, Until::Now, TIMEOUT).unwrap();
    let mut counts = Vec::new();
    while let Some(chunks) = query.next(TIMEOUT).unwrap() {
        counts.extend(chunks.last().map(|rows| format!("{:?}", rows.column("c").unwrap())));
    }
    assert!(counts.len() > 1 && counts.last().unwrap().contains("40000"), "{counts:?}");
}

#[test]
fn pause_and_drop_stop_a_query_within_an_expression() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) =
        open(directory.path(), &[("wellhead.queries.node.memory.bytes", "4294967296")]);
    user.run(&[ORDERS, TOTALS].concat());
    // With this budget, the work limit is many minutes away.
    user.run(
        "CREATE STREAM slow WITH (memory = '3 GiB') AS
         SELECT any_match(split(repeat('a,', n), ','), i -> any_match(split(repeat('b,', n), ','),
           j -> any_match(split(repeat('c,', n), ','), k -> k = 'd'))) AS x FROM orders",
    );
    user.await_state("slow", "running", "");
    user.run("INSERT INTO orders VALUES ('tea', 2000)");
    assert!(user.client.catch_up(Duration::from_millis(300)).is_err());
    user.run("PAUSE slow");
    user.await_state("slow", "paused", "");
    user.run("DROP STREAM slow");
    assert_eq!(user.order("tea", 1)["n"], 2001);
}

#[test]
fn the_deepest_accepted_expression_runs() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(ORDERS);
    let nested = |depth| format!("sum({}n{})", "abs(".repeat(depth), ")".repeat(depth));
    let create = |depth: &usize| user.execute(&TOTALS.replace("sum(n)", &nested(*depth)));
    // The client parses too, and a test's thread has a smaller stack than a program's main thread.
    let deepest = std::thread::scope(|scope| {
        let search = || (1..70).rev().find(|depth| create(depth).is_ok());
        std::thread::Builder::new()
            .stack_size(8 << 20)
            .spawn_scoped(scope, search)
            .unwrap()
            .join()
            .unwrap()
    });
    assert!(matches!(deepest, Some(32..69)), "{deepest:?}");
    assert_eq!(user.order("tea", -2)["n"], 2);
}

#[test]
fn an_undeclared_topic_needs_only_read_and_shows_nothing_without_it() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, root) = open(directory.path(), &SECURED);
    let ann = log_in(&broker, &root, "ann");
    root.write("wages", &serde_json::json!({ "secret": 1 }));
    root.run("CREATE VIEW high AS SELECT secret FROM wages");
    assert!(ann.column("SHOW STREAMS", "name").is_empty());
    for (error, operation) in
        [("no topic of that name", Operation::Describe), ("Read permission", Operation::Read)]
    {
        ann.refused("DESCRIBE wages", error);
        allow(&root, "ann", operation, "wages");
    }
    allow(&root, "ann", Operation::Read, "high");
    assert_eq!(ann.select("SELECT * FROM high")[0]["secret"], 1);
}
