//! Restarts, failover, and what crashes leave behind.

use super::*;
use crate::catalog::{Catalog, DesiredState, Object, Record, object_record, to_json};
use wellhead_broker::extension::{Caller, Extension, Host};

/// Appends the request's records and returns the catalog, on a node that runs no queries.
struct CatalogEditor(Host);

impl Extension for CatalogEditor {
    fn start(host: Host) -> Result<Self> {
        Ok(CatalogEditor(host))
    }
    fn handle(&self, _: &Caller, body: &[u8]) -> Result<Vec<u8>> {
        let (epoch, stored) = self.0.load_catalog(TIMEOUT)?;
        for (key, value) in serde_json::from_slice::<Vec<Record>>(body).unwrap() {
            self.0.write_catalog(epoch, &[(key, value.map(String::into_bytes))], TIMEOUT)?;
        }
        let records = stored.into_iter().map(|(key, value)| (key, String::from_utf8(value).ok()));
        Ok(to_json(&records.collect::<Vec<Record>>()).into_bytes())
    }
}

fn edit_catalog(directory: &Path, edit: impl FnOnce(&Catalog) -> Vec<Record>) {
    let broker = ExtendedBroker::<CatalogEditor>::start(directory, SMALL).unwrap();
    let admin = Admin::new([("bootstrap.servers", broker.embedded_address())]).unwrap();
    let append = |all: Vec<Record>| admin.extension_request(to_json(&all).as_bytes(), TIMEOUT);
    let records: Vec<Record> = serde_json::from_slice(&append(Vec::new()).unwrap()).unwrap();
    append(edit(&Catalog::from_records(&records))).unwrap();
}

/// ksqlDB #3269: after a deleted topic, a restart brought a stopped query back. #10255 and #4268: a
/// query that could not work was shown as running, and could not be removed.
#[test]
fn a_restart_restores_each_query_whatever_happened_to_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run("CREATE STREAM lost (n int) WITH (partitions = 1)");
    user.run(&["CREATE STREAM orphan AS SELECT * FROM lost;", ORDERS, TOTALS, COPIES].concat());
    assert_eq!(user.order("tea", 1)["n"], 1);
    user.run("PAUSE copies");
    user.admin.delete_topics(&["lost"], TIMEOUT).unwrap();
    user.await_state("orphan", "failed", "lost");
    drop((user, broker));

    let (_broker, user) = open(directory.path(), &[]);
    user.await_state("orphan", "failed", "lost");
    user.await_state("copies", "paused", "");
    assert!(user.client.catch_up(TIMEOUT).unwrap_err().message().contains("the query orphan"));
    user.run("DROP STREAM orphan");
    assert_eq!(user.order("tea", 2)["n"], 3);
    assert_eq!(user.values("copies").len(), 1);
    user.run("RESUME copies");
    assert_eq!(user.order("tea", 4)["n"], 7);
    assert_eq!(user.values("copies").len(), 3);
}

/// ksqlDB #4790: a crash after TERMINATE left the internal topics for ever.
#[test]
fn an_interrupted_drop_is_finished_and_an_unreadable_record_fails_alone() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS, COPIES].concat());
    user.order("tea", 1);
    let topic_id = user.admin.describe_topics(&["totals"], TIMEOUT).unwrap()[0].id.to_string();
    drop((user, broker));
    let mut unreadable = String::new();
    edit_catalog(directory.path(), |catalog| {
        let [totals, copies] = ["totals", "copies"].map(|name| &**catalog.named(name).unwrap());
        let desired = DesiredState::Dropped { delete_topic_id: Some(topic_id) };
        unreadable = format!("unreadable_{}", copies.id);
        vec![
            object_record(totals.id, Some(&Object { desired, ..totals.clone() })),
            (object_record(copies.id, None).0, Some("{".to_owned())),
        ]
    });

    let (_broker, user) = open(directory.path(), &[]);
    until("the drop", || user.query("totals").is_null());
    assert!(!user.topics().contains(&"totals".to_owned()));
    user.await_state(&unreadable, "failed", "cannot be read");
    user.run(&format!("TERMINATE {unreadable}"));
    assert_eq!(user.query_resources(), [""; 0]);
    assert_eq!(user.column("SHOW STREAMS", "name"), ["orders"]);
}

#[test]
fn a_query_that_was_starting_in_three_crashes_is_parked() {
    let directory = tempfile::tempdir().unwrap();
    open(directory.path(), &[]).1.run(&[ORDERS, TOTALS, COPIES].concat());
    let mut markers = Vec::new();
    edit_catalog(directory.path(), |catalog| {
        for (name, crashes) in [("copies", 2), ("totals", 3)] {
            let Object { id, revision, .. } = **catalog.named(name).unwrap();
            let marker = directory.path().join(format!("stored-queries/{id}/starting"));
            assert!(!marker.exists(), "a clean shutdown is no crash");
            std::fs::write(&marker, format!("{revision} {crashes}")).unwrap();
            markers.push(marker);
        }
        Vec::new()
    });
    let (_broker, user) = open(directory.path(), &[]);
    user.await_state("totals", "parked", "RESUME totals");
    user.await_state("copies", "running", "");
    user.run("RESUME totals");
    assert_eq!(user.order("tea", 1)["n"], 1);
    until("the end of both starts", || markers.iter().all(|marker| !marker.exists()));
}

#[test]
fn queries_gain_replicas_and_fail_over_and_every_node_answers_pull_queries() {
    let directories = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let listener = ("listeners", "PLAINTEXT://127.0.0.1:0");
    let mut nodes = vec![open(directories[0].path(), &[listener]).0];
    let (seed, token) =
        (nodes[0].bootstrap_servers(), Broker::cluster_token(directories[0].path()).unwrap());
    let join = [listener, ("wellhead.join", &seed), ("wellhead.cluster.token", &token)];
    let connect =
        |node: &Broker| User::new(&[("bootstrap.servers", &node.listen_addrs()[0].to_string())]);
    let user = connect(&nodes[0]);
    user.produce(&ProducerRecord::to("existing").value(b"{}"));
    user.run(&["CREATE STREAM existing (n int);", ORDERS, TOTALS].concat());
    user.order("cake", 1);
    nodes.extend(directories[1..].iter().map(|directory| open(directory.path(), &join).0));
    until("three nodes", || user.admin.metadata(None, TIMEOUT).unwrap().brokers.len() == 3);
    user.run(COPIES);
    for (total, node) in (1..).zip(&nodes) {
        assert_eq!(connect(node).order("tea", 1)["n"], total);
    }
    until("three replicas of every topic", || {
        let topics = user.admin.metadata(None, TIMEOUT).unwrap().topics;
        topics.iter().all(|t| t.partitions.iter().all(|p| p.isr.len() == 3))
    });
    let owner = user.query("totals")["node"].take();
    nodes.retain(|node| owner != node.node().node_id());
    assert_eq!(nodes.len(), 2);
    for (total, node) in (4..).zip(&nodes) {
        assert_eq!(connect(node).order("tea", 1)["n"], total);
    }
    assert_eq!(connect(&nodes[0]).values("copies").len(), 6);
}

#[test]
fn a_dormant_query_wakes_for_records_and_for_a_deleted_source() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(&[ORDERS, TOTALS].concat());
    user.run("CREATE STREAM rare (n int) WITH (partitions = 1);");
    user.run("CREATE STREAM sleeper AS SELECT n FROM rare;");
    user.run("CREATE STREAM waker AS SELECT item, n FROM orders;");
    let is_dormant = |name| crate::server::DORMANT.lock().get(name) == Some(&true);
    until("dormant queries", || is_dormant("sleeper") && is_dormant("waker"));
    assert_eq!(user.order("tea", 1)["n"], 1);
    until("the query is supervised again", || !is_dormant("waker"));
    user.admin.delete_topics(&["rare"], TIMEOUT).unwrap();
    user.await_state("sleeper", "failed", "rare");
}

#[test]
fn a_stored_real_with_all_digits_of_a_float_keeps_them() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run("CREATE TABLE probes (x float8 PRIMARY KEY)");
    user.run("INSERT INTO probes VALUES (16777217)");
    drop((user, broker));

    // Release 0.5.0 stored this for a `real`.
    edit_catalog(directory.path(), |catalog| {
        let probes = catalog.named("probes").unwrap();
        let text = to_json(&**probes);
        assert!(text.contains("x float8"));
        vec![(object_record(probes.id, None).0, Some(text.replace("x float8", "x real")))]
    });

    let (_broker, user) = open(directory.path(), &[]);
    user.run("CREATE OR REPLACE TABLE probes (x real PRIMARY KEY, added real)");
    user.run("INSERT INTO probes VALUES (16777219, 16777217)");
    let column = |name| user.column("SELECT x::int, added::int FROM probes ORDER BY x", name);
    assert_eq!(column("x"), [16777217, 16777219]);
    assert_eq!(column("added")[1], 16777216);
}

#[test]
fn a_query_keeps_its_optimizer_version_and_a_new_one_gets_the_newest() {
    let create = |name: &str, more: &str| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW {name} AS SELECT city, sum(n) AS n {more}
             FROM o JOIN c ON cid = c.id GROUP BY city"
        )
    };
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run("CREATE TABLE o (id string KEY, cid string, n int) WITH (partitions = 1)");
    user.run("CREATE TABLE c (id string KEY, city string) WITH (partitions = 1)");
    user.run("INSERT INTO c VALUES ('a', 'Oslo'); INSERT INTO o VALUES ('x', 'a', 1)");
    user.run(&[create("old", ""), create("new", "")].join(";"));
    user.client.catch_up(TIMEOUT).unwrap();
    drop((user, broker));

    // A record of release 0.4 has no version.
    edit_catalog(directory.path(), |catalog| {
        let old = catalog.named("old").unwrap();
        let text = to_json(&**old).replace(r#""optimizer_version":1,"#, "");
        vec![(object_record(old.id, None).0, Some(text))]
    });
    let (broker, user) = open(directory.path(), &[]);
    assert_eq!(user.run(&create("new", "")).message, "new is unchanged");
    for name in ["old", "new"] {
        assert!(user.run(&create(name, ", count(*) AS orders")).message.starts_with("Replaced"));
        user.client.catch_up(TIMEOUT).unwrap();
        assert_eq!(user.column(&format!("SELECT * FROM {name}"), "orders"), [1]);
    }
    drop((user, broker));

    edit_catalog(directory.path(), |catalog| {
        let [old, new] = ["old", "new"].map(|name| {
            let object = catalog.named(name).unwrap();
            let has_regular_join = to_json(&**object).contains("unbounded_join");
            (object.job.as_ref().unwrap().optimizer_version.0, has_regular_join)
        });
        assert_eq!([old, new], [(0, false), (1, true)]);
        Vec::new()
    });
}
