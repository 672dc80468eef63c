//! Results of one-off queries over topics.

use crate::common::{Session, WAIT};
use wellhead_client::ProducerRecord;

fn shop() -> Session {
    let mut s = Session::open();
    s.is(
        "CREATE STREAM orders (customer string, amount int, at timestamp)
             WITH (partitions = 3, timestamp = 'at');
         CREATE TABLE people (id string KEY, name string) WITH (partitions = 2)",
        &[],
    );
    s.insert("orders", &["ann,10,1000", "bob,7,2000", "ann,5,12000", "cyd,,13000"]);
    s.insert("people", &["ann,Annie", "bob,Bob", "ann,Ann", "dan,Dan"]);
    s.delete("people", &["dan,Dan"]);
    s
}

#[test]
fn standard_sql_is_supported() {
    let mut s = shop();
    for (question, want) in [
        ("SELECT count(*) FROM orders WHERE amount > 100", &[r#"{"count":0}"#][..]),
        (
            "SELECT customer, sum(amount) FROM orders GROUP BY customer",
            &[
                r#"{"customer":"ann","sum":15}"#,
                r#"{"customer":"bob","sum":7}"#,
                r#"{"customer":"cyd","sum":null}"#,
            ],
        ),
        (
            "SELECT amount FROM orders ORDER BY amount DESC NULLS LAST LIMIT 2",
            &[r#"{"amount":10}"#, r#"{"amount":7}"#],
        ),
        (
            "SELECT DISTINCT customer FROM orders WHERE amount IS NOT NULL ORDER BY customer",
            &[r#"{"customer":"ann"}"#, r#"{"customer":"bob"}"#],
        ),
        (
            "WITH big AS (SELECT * FROM orders WHERE amount > 6) SELECT count(*) AS n FROM big",
            &[r#"{"n":2}"#],
        ),
        (
            "SELECT amount FROM orders WHERE amount > (SELECT avg(amount) FROM orders)",
            &[r#"{"amount":10}"#],
        ),
        ("SELECT 1 AS a UNION ALL SELECT 2 ORDER BY a", &[r#"{"a":1}"#, r#"{"a":2}"#]),
        (
            "SELECT at, sum(amount) OVER (ORDER BY at) AS so_far FROM orders WHERE customer = \
             'ann' ORDER BY at",
            &[r#"{"at":1000,"so_far":10}"#, r#"{"at":12000,"so_far":15}"#],
        ),
        // A table is the latest row of each key, and what was deleted is gone.
        ("SELECT * FROM people", &[r#"{"id":"ann","name":"Ann"}"#, r#"{"id":"bob","name":"Bob"}"#]),
        (
            "SELECT amount, name FROM orders o LEFT JOIN people p ON o.customer = p.id ORDER BY at",
            &[
                r#"{"amount":10,"name":"Ann"}"#,
                r#"{"amount":7,"name":"Bob"}"#,
                r#"{"amount":5,"name":"Ann"}"#,
                r#"{"amount":null,"name":null}"#,
            ],
        ),
        (
            "SELECT p.name FROM people p RIGHT JOIN orders ON p.id = customer WHERE amount IS NULL",
            &[r#"{"name":null}"#],
        ),
        ("SELECT count(*) AS n FROM orders, people", &[r#"{"n":8}"#]),
        ("SELECT CUSTOMER FROM Orders WHERE Amount = 7", &[r#"{"customer":"bob"}"#]),
        ("FROM people", &[r#"{"id":"ann","name":"Ann"}"#, r#"{"id":"bob","name":"Bob"}"#]),
    ] {
        s.is(question, want);
    }
}

#[test]
fn bounded_queries_have_no_late_rows() {
    let mut s = Session::open();
    s.is(
        "CREATE STREAM weather (station string, at timestamp, t int) \
            WITH (partitions = 1, timestamp = 'at')",
        &[],
    );
    s.insert("weather", &["EWR,1000,1", "EWR,11000,2", "EWR,21000,3"]);
    s.insert("weather", &["JFK,1000,4", "JFK,11000,5", "JFK,14000,6"]);

    s.is(
        "SELECT window_start, count(*) AS n FROM weather GROUP BY TUMBLE(at, '10s')",
        &[
            r#"{"window_start":0,"window_end":10000,"n":2}"#,
            r#"{"window_start":10000,"window_end":20000,"n":3}"#,
            r#"{"window_start":20000,"window_end":30000,"n":1}"#,
        ],
    );

    // The record's own event time where none is named.
    s.is(
        "SELECT station, max(t) AS t FROM weather GROUP BY station, TUMBLE('1 minute') GRACE '1s'",
        &[
            r#"{"station":"EWR","window_start":0,"window_end":60000,"t":3}"#,
            r#"{"station":"JFK","window_start":0,"window_end":60000,"t":6}"#,
        ],
    );

    s.is(
        "SELECT count(*) AS n FROM weather WHERE station = 'JFK' GROUP BY HOP(at, '10s', '5s')",
        &[
            r#"{"window_start":0,"window_end":10000,"n":1}"#,
            r#"{"window_start":5000,"window_end":15000,"n":2}"#,
            r#"{"window_start":10000,"window_end":20000,"n":2}"#,
        ],
    );

    s.is(
        "SELECT station, sum(t) AS t FROM weather GROUP BY station, SESSION('5s')",
        &[
            r#"{"station":"EWR","window_start":1000,"window_end":1000,"t":1}"#,
            r#"{"station":"EWR","window_start":11000,"window_end":11000,"t":2}"#,
            r#"{"station":"EWR","window_start":21000,"window_end":21000,"t":3}"#,
            r#"{"station":"JFK","window_start":1000,"window_end":1000,"t":4}"#,
            r#"{"station":"JFK","window_start":11000,"window_end":14000,"t":11}"#,
        ],
    );

    s.is(
        "SELECT sum(t) AS t FROM weather WHERE station = 'JFK' GROUP BY SLIDE('4s')",
        &[
            r#"{"window_start":0,"window_end":4000,"t":4}"#,
            r#"{"window_start":7000,"window_end":11000,"t":5}"#,
            r#"{"window_start":10000,"window_end":14000,"t":11}"#,
            r#"{"window_start":11001,"window_end":15001,"t":6}"#,
        ],
    );
}

#[test]
fn record_metadata_columns() {
    let mut s = Session::open();
    s.is("CREATE STREAM t (n int) WITH (partitions = 2)", &[]);
    s.insert("t", &["1", "2", "3", "4", "5", "6"]);
    s.is(
        "SELECT count(*) AS n FROM t WHERE _partition IN (0, 1) AND _offset >= 0 AND _topic = 't'",
        &[r#"{"n":6}"#],
    );
    let ends =
        s.run("SELECT _partition AS p, max(_offset) + 1 AS n FROM t GROUP BY _partition").unwrap();
    let rows =
        |p: i32| s.run(&format!("SELECT count(*) AS n FROM t WHERE _partition = {p}")).unwrap();
    assert_eq!(ends.len(), [0, 1].map(rows).iter().filter(|r| r[0] != r#"{"n":0}"#).count());
    // They are no part of `*`.
    let all = s.run("SELECT *, _offset AS at FROM t WHERE _offset = 0 LIMIT 1").unwrap();
    assert!(all[0].starts_with(r#"{"n":"#) && all[0].ends_with(r#","at":0}"#), "{all:?}");
    s.is("SELECT count(*) AS n FROM t WHERE _timestamp > TIMESTAMP '2999-01-01'", &[r#"{"n":0}"#]);
    s.is("SELECT count(*) AS n FROM t WHERE _timestamp > TIMESTAMP '2001-01-01'", &[r#"{"n":6}"#]);
}

#[test]
fn streams_are_joined_within_a_time() {
    let mut s = Session::open();
    s.is(
        "CREATE STREAM a (k string, at timestamp) WITH (timestamp = 'at'); \
            CREATE STREAM b (k string, at timestamp) WITH (timestamp = 'at')",
        &[],
    );
    s.insert("a", &["x,1000", "x,50000"]);
    s.insert("b", &["x,3000", "x,9000"]);
    s.is(
        "SELECT a.at, b.at FROM a JOIN b WITHIN '5s' ON a.k = b.k",
        &[r#"{"at":1000,"b_at":3000}"#],
    );
    s.is(
        "SELECT a.at, b.at AS other FROM a LEFT JOIN b WITHIN ('0s', '2s') GRACE '1s' ON a.k = b.k \
         ORDER BY a.at",
        &[r#"{"at":1000,"other":3000}"#, r#"{"at":50000,"other":null}"#],
    );
}

#[test]
fn unreadable_records_are_reported() {
    let mut s = Session::open();
    s.is("CREATE STREAM sales (shop string, amount int) WITH (format = 'csv')", &[]);
    for line in ["Oslo,10", "Bergen,20", "Paris,n/a"] {
        s.producer
            .send(&ProducerRecord { value: Some(line.as_bytes()), ..ProducerRecord::to("sales") })
            .unwrap();
    }
    assert_eq!(s.producer.flush(WAIT), 0);
    let result = s.run("SELECT sum(amount) AS total FROM sales").unwrap();
    assert_eq!(result[0], r#"{"total":30}"#);
    assert!(
        result[1].starts_with("1 of sales at 0-2: field 2") && result[1].contains("n/a"),
        "{result:?}"
    );
    let strict = "CREATE STREAM s (shop string, amount int) WITH (topic = 'sales', format = 'csv', \
                  strict = true); SELECT sum(amount) FROM s";
    let e = s.run(strict).unwrap_err();
    assert!(e.contains("sales-0 at offset 2"), "{e}");
}

#[test]
fn errors_have_positions_and_suggestions() {
    let mut s = shop();
    for (question, part) in [
        ("SELECT amount FROM ordes", "did you mean orders? (line 1, column 20)"),
        ("SELECT amout FROM orders", "did you mean \"amount\"? (line 1, column 8)"),
        ("SELECT amount FROM orders WHERE amount = 'many'", "many"),
        ("SELECT summ(amount) FROM orders", "summ"),
        ("SELECT amount, count(*) FROM orders", "amount"),
        (
            "SELECT count(*) FROM orders GROUP BY HOP(at, '365 days', '1ms')",
            "31536000000 windows; the limit is 10000",
        ),
        (
            "SELECT count(*) FROM orders GROUP BY HOP(at, '1s', '2s')",
            "advances by 1 to 1000 ms, not by 2000",
        ),
    ] {
        let e = s.run(question).expect_err(question);
        assert!(e.contains(part), "{question}: {e}");
    }
}

/// A long chain of conditions is a deep tree, and every step of a planner walks it.
#[test]
fn long_queries_are_supported() {
    let mut s = Session::open();
    s.is("CREATE STREAM t (n int)", &[]);
    s.insert("t", &["1", "500"]);
    let chain: Vec<String> = (0..900).map(|i| format!("n = {i}")).collect();
    s.is(&format!("SELECT count(*) AS n FROM t WHERE {}", chain.join(" OR ")), &[r#"{"n":2}"#]);
    let list: Vec<String> = (0..1500).map(|i| i.to_string()).collect();
    s.is(&format!("SELECT count(*) AS n FROM t WHERE n IN ({})", list.join(", ")), &[r#"{"n":2}"#]);
    // Extreme nesting must not crash the process.
    let deep = format!("SELECT {}1{} AS n", "(".repeat(5000), ")".repeat(5000));
    assert!(s.run(&deep).is_err());
}

#[test]
fn a_sum_never_wraps_around() {
    let mut s = Session::open();
    let max = i64::MAX;
    s.is("CREATE STREAM t (g string, n bigint) WITH (partitions = 1)", &[]);
    s.insert("t", &[&format!("a,{max}"), &format!("a,{max}"), "b,1", "b,2"]);
    s.is("SELECT sum(n) AS n FROM t WHERE g = 'a'", &[r#"{"n":18446744073709551614}"#]);
    s.is(
        &format!("SELECT sum(n) - {max} AS n FROM t WHERE g = 'a' AND n > 0 GROUP BY n - 1 + 1"),
        &[&format!(r#"{{"n":{max}}}"#)],
    );
    let running = "SELECT g, sum(n) OVER (PARTITION BY g ORDER BY n) AS n FROM t";
    let e = s.run(running).expect_err(running);
    assert!(e.contains("overflow"), "{e}");
    s.is("SELECT sum(DISTINCT n) AS n FROM t WHERE g = 'a'", &[&format!(r#"{{"n":{max}}}"#)]);
    let running = "SELECT sum(n) OVER (PARTITION BY g ORDER BY n) AS n FROM t WHERE g = 'b'";
    s.is(&format!("{running} ORDER BY n"), &[r#"{"n":1}"#, r#"{"n":3}"#]);
    s.is(
        "SELECT sum(n) + 0.5 AS total, sum(n) > 2 AS more FROM t WHERE g = 'b' HAVING sum(n) = 3 \
         ORDER BY sum(n)",
        &[r#"{"total":3.5,"more":true}"#],
    );
}

#[test]
fn common_sql_features() {
    let mut s = shop();
    for (question, want) in [
        (
            "SELECT DISTINCT CAST(at + INTERVAL '1 day' AS DATE) AS day FROM orders",
            r#"{"day":86400000}"#,
        ),
        ("SELECT median(amount) AS m FROM orders", r#"{"m":7.0}"#),
        ("SELECT count(*) AS n FROM orders WHERE at < now() AND at < current_date", r#"{"n":4}"#),
        ("SELECT count(*) AS n FROM orders WHERE customer LIKE 'a!nn' ESCAPE '!'", r#"{"n":2}"#),
        (
            "SELECT arg_max(customer, amount) AS most, min_by(customer, amount) AS least FROM \
             orders",
            r#"{"most":"ann","least":"ann"}"#,
        ),
        ("SELECT string_agg(customer) AS all FROM orders", r#"{"all":"ann,bob,ann,cyd"}"#),
        ("SELECT mod(7, 3) AS m", r#"{"m":1}"#),
        ("SELECT NULL AS nothing", r#"{"nothing":null}"#),
        (
            "SELECT min(time_bucket(INTERVAL '10 seconds', at)) AS b, max(date_bin(INTERVAL '1' \
             MINUTE, at, to_timestamp(0))) AS m FROM orders",
            r#"{"b":0,"m":"1970-01-01T00:00:00.000000Z"}"#,
        ),
        (
            "SELECT max(n) AS n FROM (SELECT sum(amount) OVER (ORDER BY at RANGE BETWEEN INTERVAL \
             5 SECOND PRECEDING AND CURRENT ROW) AS n FROM orders)",
            r#"{"n":17}"#,
        ),
        (
            "SELECT customer, grouping(customer) AS g, sum(amount) AS n FROM orders GROUP BY \
             CUBE(customer) ORDER BY n DESC NULLS LAST LIMIT 1",
            r#"{"customer":null,"g":1,"n":22}"#,
        ),
    ] {
        s.is(question, &[want]);
    }
}
