//! Queries with a large fan-out stay within their disk budget and leave the volume usable.

use super::*;
use crate::server::MemoryLimit;
use crate::server::volume::Volume;
use std::path::PathBuf;

const VOLUME_BYTES: u64 = 80 << 20;
/// Each unit of `n` is a row of 10 kB.
const HOG: &str = "CREATE OR REPLACE STREAM hog WITH (memory = '8 MiB') AS
    SELECT i, repeat(repeat(item, 100), 100) AS pad
    FROM orders, generate_series(1, n) AS u(i)";

/// The free space of simulated volumes, by data directory. The last entry counts.
static FREE_BYTES: Mutex<Vec<(PathBuf, u64)>> = Mutex::new(Vec::new());

pub fn simulated_volume(directory: &Path) -> Option<Volume> {
    let free_bytes = FREE_BYTES.lock().iter().rfind(|(root, _)| directory.starts_with(root))?.1;
    Some(Volume { free_bytes, total_bytes: VOLUME_BYTES })
}

fn orders(count: usize, n: usize) -> String {
    format!("INSERT INTO orders VALUES {}", vec![format!("('x', {n})"); count].join(","))
}

#[test]
fn the_query_that_fills_a_volume_stops_before_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap();
    let (_broker, user) = open(&path, &[]);
    // Each query has a share of 1 MiB.
    FREE_BYTES.lock().push((path.clone(), VOLUME_BYTES / 8));
    user.run(&format!("{ORDERS} {TOTALS} {HOG}; {}", orders(15, 10)));
    user.await_state("hog", "failed", "It continues when there is space");
    user.run("INSERT INTO orders VALUES ('tea', 0)");
    until("the other query's row", || {
        user.column("SELECT n FROM totals ORDER BY n", "n") == [0, 150]
    });
    assert!(user.values("hog").len() < 105);
    FREE_BYTES.lock().push((path, VOLUME_BYTES));
    user.await_state("hog", "running", "");
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!((user.values("hog").len(), &user.query("totals")["restarts"]), (150, &0.into()));
}

#[test]
fn only_a_row_that_exceeds_the_disk_budget_by_itself_stops_a_query() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let with_disk = |size| HOG.replace("WITH (", &format!("WITH (disk = '{size}', "));
    // Slices have grown large when the fan-out begins.
    user.run(&format!("{ORDERS} {}, {}", orders(100, 0), ["('x', 10)"; 30].join(",")));
    user.refused(&with_disk("much"), "the option disk is 'much'");
    user.run(&with_disk("1 MiB"));
    until("all rows", || user.client.catch_up(TIMEOUT).is_ok());
    assert_eq!(user.values("hog").len(), 300);

    user.run(&orders(1, 300));
    user.await_state("hog", "failed", "RESUME hog");
    let error = user.query("hog")["error"].to_string();
    assert!(error.contains("option disk") && !error.contains("state.disk"), "{error}");
    user.run(&with_disk("1 GiB"));
    user.client.catch_up(TIMEOUT).unwrap();
    assert_eq!(user.values("hog").len(), 600);
}

#[test]
fn no_single_record_stops_a_query_for_good() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    let hog = HOG.replace("WITH (", "WITH (disk = '1 MiB', ");
    user.run(&format!("{ORDERS} {}, ('x', 300), ('x', 2); {hog}", orders(1, 1)));
    user.run(
        "CREATE MATERIALIZED VIEW sizes WITH (memory = '8 MiB') AS
         SELECT item, sum(octet_length(replace(repeat(item, n), 'x', repeat('y', 9000)))) AS n
         FROM orders GROUP BY item",
    );
    user.await_state("hog", "failed", "RESUME hog");
    user.await_state("hog", "failed", "To skip the record, run SKIP 'input/orders-");
    user.run(user.query("hog")["error"].as_str().unwrap().rsplit_once("run ").unwrap().1);
    for name in ["hog", "sizes"] {
        until("the dead letter", || user.query(name)["dead_letters"] == 1);
    }
    until("the other rows", || user.values("hog").len() == 3);
    until("their sum", || user.column("SELECT n FROM sizes", "n") == [27_000]);

    user.run(&format!("REPLAY hog; {}", orders(1, 1)));
    until("the row after the failed replay", || user.values("hog").len() == 4);
    user.run(&format!("{}; REPLAY hog", hog.replace("1 MiB", "1 GiB").trim_end_matches(';')));
    until("the replayed rows", || user.values("hog").len() == 304);
}

#[test]
fn a_window_may_exceed_the_disk_budget() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(
        "CREATE STREAM visits (n int, at timestamp) WITH (timestamp = 'at', partitions = 1);
         CREATE MATERIALIZED VIEW daily WITH (memory = '8 MiB', disk = '1 MiB') AS
         SELECT i, count(*) AS c, repeat('x', 600) AS pad
         FROM visits, generate_series(1, n) AS u(i) GROUP BY i, TUMBLE('1 day') EMIT FINAL;
         INSERT INTO visits VALUES (6000, '2020-01-01 12:00:00'), (1, '2020-01-03 12:00:00')",
    );
    until("all groups", || user.values("daily").len() == 6000);
}

#[test]
fn a_node_lends_the_memory_that_its_queries_do_not_use() {
    let directory = tempfile::tempdir().unwrap();
    let capacity = MemoryLimit::of_machine(Path::new("/"), 0).capacity_bytes(&[]);
    let budget = (capacity / 2).to_string();
    let (_broker, user) = open(directory.path(), &[("wellhead.queries.memory.bytes", &budget)]);
    user.run(ORDERS);
    for name in ["a", "b", "c", "d"] {
        user.run(&COPIES.replace("copies", name));
        user.await_state(name, "running", "");
    }
    let large = capacity / 10 * 9;
    user.run(&format!("CREATE STREAM e WITH (memory = '{large} B') AS SELECT * FROM orders"));
    user.await_state("e", "pending", "wellhead.queries.node.memory.bytes");
}

/// As after an upgrade on a machine whose default is below the 4 GiB of release 0.3.
#[test]
fn a_restart_keeps_a_small_query_whose_budget_exceeds_the_default() {
    let directory = tempfile::tempdir().unwrap();
    let large = (2 * MemoryLimit::of_machine(Path::new("/"), 0).capacity_bytes(&[])).to_string();
    let (broker, user) = open(directory.path(), &[("wellhead.queries.node.memory.bytes", &large)]);
    user.run(
        &[ORDERS, &TOTALS.replacen("AS", &format!("WITH (memory = '{large} B') AS"), 1)].concat(),
    );
    drop((user, broker));
    assert_eq!(open(directory.path(), &[]).1.order("tea", 1)["n"], 1);
}

#[test]
fn a_query_checks_the_volumes_of_other_nodes() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let paths = directories.each_ref().map(|directory| directory.path().canonicalize().unwrap());
    let listener = ("listeners", "PLAINTEXT://127.0.0.1:0");
    let first = open(&paths[0], &[listener]).0;
    let (seed, token) = (first.bootstrap_servers(), Broker::cluster_token(&paths[0]).unwrap());
    let join = [listener, ("wellhead.join", &seed), ("wellhead.cluster.token", &token)];
    let _second = open(&paths[1], &[&join[..], &[("wellhead.queries.enable", "false")]].concat());
    let user = User::new(&[("bootstrap.servers", &seed)]);
    until("two nodes", || user.admin.metadata(None, TIMEOUT).unwrap().brokers.len() == 2);
    FREE_BYTES.lock().push((paths[1].clone(), 0));
    user.run(&[ORDERS, COPIES].concat());
    until("the refusal", || {
        user.run(&orders(1, 1));
        user.query("copies")["error"].to_string().contains("has 0 MiB free")
    });
}

#[test]
fn a_stored_budget_keeps_its_bytes_when_its_statement_is_compiled_again() {
    // The first is stored as release 0.5 stored it.
    let budgets = [
        ("8 MB", 8u64 << 20),
        ("8MB", 8_000_000),
        ("500mb", 500_000_000),
        ("1GB", 1_000_000_000),
        ("9000001 b", 9_000_001),
        ("1.5GiB", 3 << 29),
        ("9000k", 9000 << 10),
    ];
    let check = |user: &User| {
        for (i, (text, bytes)) in budgets.iter().enumerate() {
            let plan = user.run(&format!("EXPLAIN q{i}")).message;
            assert!(plan.contains(&format!("Memory: {bytes} bytes")), "{text}: {plan}");
        }
    };
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &[]);
    user.run(ORDERS);
    user.run("CREATE STREAM q0 WITH (memory = '8 MiB') AS SELECT n FROM orders");
    for (i, (text, _)) in budgets.iter().enumerate() {
        let options = format!("WITH (memory = '{text}')");
        user.run(&format!("CREATE OR REPLACE STREAM q{i} {options} AS SELECT n FROM orders"));
    }
    drop((user, broker));
    let (_broker, user) = open(directory.path(), &[]);
    check(&user);
    user.run("CREATE OR REPLACE STREAM orders (item string KEY, n int, note string)");
    check(&user);
    user.refused("CREATE STREAM x WITH (memory = '9 XB') AS SELECT n FROM orders", "be a size");
}
