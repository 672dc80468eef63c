//! The state of a query with the default budget borrows the node's memory.

use super::*;
use std::io::{Read, Write};

const PROPERTIES: [(&str, &str); 2] = [
    ("wellhead.queries.node.memory.bytes", "402653184"),
    ("wellhead.admin.listener", "127.0.0.1:0"),
];
/// Each unit of `n` is a group of 10 kB.
const LARGE: &str = "CREATE MATERIALIZED VIEW large AS
    SELECT i, length(max(repeat(repeat(item, 100), 100))) AS bytes, count(*) AS n
    FROM orders, generate_series(1, n) AS u(i) GROUP BY i";

fn borrowed_bytes(broker: &Broker) -> f64 {
    let mut socket = std::net::TcpStream::connect(broker.admin_addr().unwrap()).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut page = String::new();
    socket.read_to_string(&mut page).unwrap();
    let mut values =
        page.lines().filter_map(|line| line.strip_prefix("wellhead_query_borrowed_memory_bytes "));
    values.next().expect(&page).parse().unwrap()
}

fn grow(user: &User) {
    user.run("INSERT INTO orders VALUES ('x', 3000)");
    user.client.catch_up(TIMEOUT).unwrap();
}

#[test]
fn an_idle_query_returns_its_loan_for_a_new_budget() {
    let directory = tempfile::tempdir().unwrap();
    let (broker, user) = open(directory.path(), &PROPERTIES);
    user.run(&format!("{ORDERS} {LARGE}"));
    grow(&user);
    assert!(borrowed_bytes(&broker) > 0.0);

    user.run("CREATE STREAM copies WITH (memory = '320 MiB') AS SELECT * FROM orders");
    until("the repayment", || borrowed_bytes(&broker) == 0.0);
    grow(&user);
    assert_eq!(user.column("SELECT n FROM large", "n"), vec![2; 3000]);
    assert_eq!(user.query("large")["restarts"], 0);
}

#[test]
fn a_budget_that_is_set_is_fixed() {
    let with_option = LARGE.replacen(" AS", " WITH (memory = '64 MiB') AS", 1);
    let property = [("wellhead.queries.memory.bytes", "67108864")];
    for (create, more) in [(&*with_option, &[][..]), (LARGE, &property)] {
        let directory = tempfile::tempdir().unwrap();
        let (broker, user) = open(directory.path(), &[&PROPERTIES, more].concat());
        user.run(&format!("{ORDERS} {create}"));
        grow(&user);
        assert!(borrowed_bytes(&broker) == 0.0, "{create}");
    }
}
