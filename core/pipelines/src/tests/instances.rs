//! Queries with several instances. `tests/interop/test_query_instances.py` kills and freezes nodes.

use super::*;
use serde_json::json;
use wellhead_client::admin::{MemberDescription, OffsetSpec};

const VISITS: &str = "CREATE STREAM visits (id int KEY, page string, at timestamp)
    WITH (timestamp = 'at', partitions = 3);";

fn cluster(directories: &[tempfile::TempDir]) -> (Vec<Broker>, User) {
    let listener = ("listeners", "PLAINTEXT://127.0.0.1:0");
    let mut nodes = vec![open(directories[0].path(), &[listener]).0];
    let (seed, token) =
        (nodes[0].bootstrap_servers(), Broker::cluster_token(directories[0].path()).unwrap());
    let join = [listener, ("wellhead.join", &seed), ("wellhead.cluster.token", &token)];
    nodes.extend(directories[1..].iter().map(|directory| open(directory.path(), &join).0));
    let user = User::new(&[("bootstrap.servers", &seed)]);
    until("all nodes", || user.admin.metadata(None, TIMEOUT).unwrap().brokers.len() == nodes.len());
    (nodes, user)
}

impl User {
    fn group_of(&self, name: &str) -> String {
        let plan = self.run(&format!("EXPLAIN {name}")).message;
        plan[plan.find(PREFIX).unwrap()..][..PREFIX.len() + 16].to_owned()
    }

    fn members(&self, group: &str) -> Vec<MemberDescription> {
        let found = self.admin.describe_groups(&[group], TIMEOUT).unwrap().remove(0).1;
        found.map_or_default(|group| group.members)
    }

    /// Waits until this many instances run, and each has partitions.
    #[track_caller]
    fn await_instances(&self, name: &str, count: usize) {
        let group = self.group_of(name);
        until(&format!("{count} instances of {name}"), || {
            let (row, members) = (self.query(name), self.members(&group));
            row["state"] == "running"
                && row["nodes"].as_str().unwrap().split(", ").count() == count
                && members.len() == count
                && members.iter().all(|member| !member.assignment.is_empty())
        });
    }

    /// Inserts 30 visits of two pages in one minute, which reach all partitions.
    fn visit(&self, minute: i64) {
        let row =
            |n: i64| format!("({n}, 'p{}', to_timestamp_millis({}))", n % 2, minute * 60_000 + n);
        let rows: Vec<_> = (0..30).map(row).collect();
        self.run(&format!("INSERT INTO visits VALUES {}", rows.join(",")));
    }
}

#[test]
fn a_query_is_rescaled_edited_paused_and_dropped() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_nodes, user) = cluster(&directories);
    let pages = |instances: u16, more: &str| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW pages WITH (instances = {instances}) AS
             SELECT page, count(*) AS n{more} FROM visits GROUP BY page;"
        )
    };
    let counts = || {
        user.client.catch_up(TIMEOUT).unwrap();
        column_of(&user.pull("pages", &[]).unwrap().0, "n")
    };
    user.run(&format!("{VISITS} {}", pages(3, "")));
    user.await_instances("pages", 2);
    assert!(user.query("pages")["warnings"].to_string().contains("runs 2 of 3 instances"));
    user.visit(0);
    assert_eq!(counts(), [15, 15]);

    // The rebuild meets rows that are still in the repartition topic.
    user.visit(1);
    user.run(&pages(2, ", sum(id) AS ids"));
    user.await_instances("pages", 2);
    assert_eq!(counts(), [30, 30]);
    assert_eq!(user.column("SELECT ids FROM pages ORDER BY page", "ids"), [420, 450]);
    assert_eq!(user.query("pages")["warnings"], Value::Null);

    user.run("PAUSE pages");
    let paused = user.query("pages");
    assert_eq!(
        (&paused["state"], &paused["nodes"]),
        (&json!("paused"), &json!(paused["node"].to_string()))
    );
    user.visit(2);
    assert_eq!(counts(), [30, 30]);
    user.run(&format!("{} RESUME pages", pages(1, ", sum(id) AS ids")));
    user.await_instances("pages", 1);
    assert_eq!(counts(), [45, 45]);

    user.run(&pages(2, ", sum(id) AS ids"));
    user.await_instances("pages", 2);
    user.run("DROP TABLE pages DELETE TOPIC");
    assert_eq!(user.query_resources(), [""; 0]);
    user.run(&pages(2, ""));
    assert_eq!(counts(), [45, 45]);
}

#[test]
fn a_chain_passes_its_watermarks_and_is_refilled() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_nodes, user) = cluster(&directories);
    let copies = |filter: &str| {
        format!(
            "CREATE OR REPLACE STREAM copies WITH (instances = 2) AS
             SELECT id, page, at FROM visits WHERE {filter};"
        )
    };
    user.run(&format!(
        "{VISITS} {} CREATE MATERIALIZED VIEW minutes WITH (instances = 2) AS
         SELECT page, count(*) AS n FROM copies GROUP BY page, TUMBLE('1m') EMIT FINAL",
        copies("id >= 0")
    ));
    for name in ["copies", "minutes"] {
        user.await_instances(name, 2);
    }
    (0..3).for_each(|minute| user.visit(minute));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT n FROM minutes", "n"), [15; 4]);

    // The records of both instances count as the query's own, so they may be deleted.
    user.run(&copies("id >= 10"));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT n FROM minutes", "n"), [10; 4]);
    assert_eq!(user.values("copies").len(), 60);
}

/// The conversion needs an empty group, which static members do not leave by themselves.
#[test]
fn the_state_is_converted_when_a_source_gains_partitions() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_nodes, user) = cluster(&directories);
    user.run(&format!(
        "{VISITS} CREATE MATERIALIZED VIEW ids WITH (instances = 2) AS
         SELECT id, count(*) AS n FROM visits GROUP BY id"
    ));
    user.await_instances("ids", 2);
    user.visit(0);
    user.admin.create_partitions(&[("visits", 5, vec![])], TIMEOUT, false).unwrap();
    user.visit(1);
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT n FROM ids", "n"), [2; 30]);
    user.await_instances("ids", 2);
}

/// A removed member returns if its coordinator fails before it has stored the group again.
#[test]
fn a_conversion_does_not_wait_for_a_retired_sibling_that_has_returned() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let pages = |more: &str| {
        format!(
            "CREATE OR REPLACE MATERIALIZED VIEW pages WITH (instances = 2) AS
             SELECT page, count(*) AS n{more} FROM visits GROUP BY page;"
        )
    };
    user.run(&format!("{VISITS} {}", pages("")));
    user.visit(0);
    user.client.catch_up(TIMEOUT).unwrap();
    user.run("PAUSE pages");
    let group = user.group_of("pages");
    let remove = |instance: &str| {
        let mut members = user.members(&group);
        members.retain(|member| member.group_instance_id.as_deref() == Some(instance));
        let ids: Vec<_> = members.iter().map(|member| member.member_id.as_str()).collect();
        user.admin.remove_members(&group, &ids, TIMEOUT).unwrap();
    };
    // The session outlasts the test, so only a removal ends the membership.
    let join = |instance: &str| {
        let own = [
            ("group.id", group.as_str()),
            ("group.instance.id", instance),
            ("session.timeout.ms", "1800000"),
            ("max.poll.interval.ms", "1800000"),
        ];
        let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let consumer = Consumer::new(user.properties.iter().cloned().chain(own)).unwrap();
        consumer.subscribe(&["visits"]).unwrap();
        consumer
    };
    remove(&group);
    let other = join("other");
    let generation = |member: &Consumer| {
        drop(member.poll(1, Duration::from_millis(10)));
        member.group_metadata().map_or(0, |metadata| metadata.generation_id)
    };
    until("the other member", || generation(&other) > 0);
    let first_generation = generation(&other);

    // The first instance proposes its plan after it has retired its siblings.
    let plans = [(TopicPartition::new(format!("{group}-streams-plan"), 0), OffsetSpec::Latest)];
    let end = || user.admin.list_offsets(&plans, false, TIMEOUT).unwrap().remove(0).1.unwrap();
    let before = end().offset;
    std::thread::scope(|scope| {
        // The statement waits for the start.
        scope.spawn(|| user.run(&format!("{} RESUME pages", pages(", sum(id) AS ids"))));
        until("the proposal", || end().offset > before);
        let sibling = join(&format!("{group}-1"));
        until("the sibling", || {
            drop(sibling.poll(1, Duration::ZERO));
            generation(&other) > first_generation
        });
        drop((sibling, other));
        remove("other");
    });
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.column("SELECT ids FROM pages ORDER BY page", "ids"), [210, 225]);
    assert_eq!(user.query("pages")["restarts"], 0);
}

#[test]
fn the_dead_letters_of_all_instances_are_counted_and_replayed() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (_nodes, user) = cluster(&directories);
    user.run(&format!(
        "{VISITS} CREATE STREAM wide WITH (instances = 2) AS
         SELECT id, repeat(page, 1000) AS pad FROM visits"
    ));
    user.limit_size("wide", 1_000);
    user.run("PAUSE wide; RESUME wide");
    user.await_instances("wide", 2);
    user.visit(0);
    user.await_counts("wide", 0, 30);
    until("the dropped records of both", || user.query("wide")["dropped"] == 30);
    user.limit_size("wide", 1_000_000);
    user.run("REPLAY wide");
    user.await_counts("wide", 30, 0);
    user.await_instances("wide", 2);
}

#[test]
fn instances_are_refused_where_they_cannot_be_right() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(VISITS);
    user.run(
        "CREATE TABLE users (id int KEY, boss int) WITH (partitions = 3);
         CREATE VIEW minutes AS
             SELECT page, count(*) AS n FROM visits GROUP BY page, TUMBLE('1m') EMIT FINAL;
         CREATE STREAM sink (page string) WITH (partitions = 1)",
    );
    let create =
        |n: &str, query: &str| format!("CREATE STREAM s WITH (instances = {n}) AS {query}");
    for n in ["0", "65", "1.5", "'many'"] {
        user.refused(&create(n, "SELECT * FROM visits"), "an integer from 1 to 64");
    }
    user.refused(&create("4", "SELECT * FROM visits"), "at most 3 partition(s)");
    let insert = "CREATE QUERY q WITH (instances = 4) AS INSERT INTO sink SELECT page FROM visits";
    user.refused(insert, "at most 3 partition(s)");
    user.refused("CREATE STREAM d (n int) WITH (partitions = 2, instances = 2)", "instances");
    for (kind, query, why) in [
        (
            "STREAM",
            "SELECT v.page, b.boss FROM visits v
             JOIN users FOR SYSTEM_TIME AS OF PROCTIME() u ON v.id = u.id
             JOIN users FOR SYSTEM_TIME AS OF PROCTIME() b ON u.boss = b.id",
            "a second lookup in one table",
        ),
        (
            "MATERIALIZED VIEW",
            "SELECT n, count(*) AS pages FROM minutes GROUP BY n, TUMBLE('1h')",
            "the output of a final window",
        ),
    ] {
        user.refused(&create("2", query).replacen("STREAM", kind, 1), why);
        user.run(&format!("EXPLAIN {}", create("1", query).replacen("STREAM", kind, 1)));
    }

    let bosses = |instances: u16, step: i64| {
        format!(
            "CREATE OR REPLACE STREAM bosses WITH (instances = {instances}) AS
             SELECT u.boss, v.id FROM visits v
             JOIN users FOR SYSTEM_TIME AS OF PROCTIME() u ON v.id + {step} = u.id;"
        )
    };
    user.run(&bosses(2, 1));
    user.refused(&bosses(2, 2), "with instances = 1");
    user.run(&[bosses(1, 1), bosses(2, 2)].concat());
    user.await_state("bosses", "running", "");
}
