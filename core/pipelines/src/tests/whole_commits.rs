//! Every commit is the result of whole transactions and appends of the input.

use super::pipelines::bank;
use super::*;
use std::collections::BTreeSet;
use wellhead_base::env::Rng;

const POSTINGS: &str = "CREATE STREAM postings (account string KEY, n int) WITH (partitions = 3);";
const BALANCES: &str = "CREATE MATERIALIZED VIEW balances AS \
    SELECT account, sum(n) AS balance, count(*) AS c FROM postings GROUP BY account;";

fn numbers(user: &User, topic: &str, column: &str) -> BTreeSet<i64> {
    let parsed = user.values(topic).into_iter().map(|text| text.parse::<Value>().unwrap());
    parsed.filter_map(|row| row[column].as_i64()).collect()
}

/// Books postings that sum to 0 in one transaction. Returns their number.
fn book(producer: &Producer, rng: &mut Rng) -> i64 {
    let count = 2 + rng.below(4) as i64;
    producer.begin_transaction().unwrap();
    for n in (1..count).map(|_| 1).chain([1 - count]) {
        let (key, value) = (format!("a{}", rng.below(9)), format!(r#"{{"n":{n}}}"#));
        producer
            .send(&ProducerRecord::to("postings").key(key.as_bytes()).value(value.as_bytes()))
            .unwrap();
    }
    producer.commit_transaction(TIMEOUT).unwrap();
    count
}

#[test]
fn no_commit_or_pull_query_shows_part_of_a_transaction() {
    let (directory, mut rng) = (tempfile::tempdir().unwrap(), Rng::seeded(1));
    let (_broker, user) = open(directory.path(), &[]);
    let id = ("transactional.id".to_owned(), "teller".to_owned());
    let producer = Producer::new(user.properties.iter().cloned().chain([id])).unwrap();
    producer.init_transactions(TIMEOUT).unwrap();
    user.run(POSTINGS);

    // `books` is in the pipeline, and `audit` reads its commits.
    let totals = "AS SELECT sum(balance) AS total, sum(c) AS c FROM balances;";
    let books = format!("CREATE MATERIALIZED VIEW books {totals}");
    let mut prefixes = BTreeSet::from([0]);
    for number in 0..120 {
        prefixes.insert(prefixes.last().unwrap() + book(&producer, &mut rng));
        if number == 40 {
            user.run(&format!(
                "{} CREATE MATERIALIZED VIEW audit {totals}",
                bank("", &[BALANCES, &books])
            ));
        } else if number > 40 {
            let found = user.pull("balances", &[]).unwrap().0;
            let balances =
                found.as_array().unwrap().iter().map(|row| row["balance"].as_i64().unwrap());
            assert_eq!(balances.sum::<i64>(), 0, "{found}");
        }
    }

    for table in ["books", "audit"] {
        assert_eq!(user.table(table)[0]["c"], *prefixes.last().unwrap());
        assert_eq!(numbers(&user, table, "total"), [0].into());
        assert!(numbers(&user, table, "c").is_subset(&prefixes), "{table}");
    }
    assert_eq!(user.column("SHOW QUERIES", "warnings"), [Value::Null, Value::Null]);
}

#[test]
fn a_query_that_catches_up_shows_whole_appends() {
    let directory = tempfile::tempdir().unwrap();
    let (_broker, user) = open(directory.path(), &[]);
    user.run(POSTINGS);
    let batches =
        [("batch.num.messages", "7"), ("linger.ms", "60000"), ("message.timeout.ms", "0")];
    let batches = batches.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let producer = Producer::new(user.properties.iter().cloned().chain(batches)).unwrap();
    for n in (0..21_000).map(|at| if at % 7 == 6 { -6 } else { 1 }) {
        let value = format!(r#"{{"n":{n}}}"#);
        producer.send(&ProducerRecord::to("postings").key(b"ann").value(value.as_bytes())).unwrap();
    }
    assert_eq!(producer.flush(TIMEOUT), 0);

    user.run(&BALANCES.replace("balances AS", "balances WITH (memory = '8 MiB') AS"));
    assert_eq!(user.table("balances")[0]["c"], 21_000);
    assert!(numbers(&user, "balances", "c").len() > 1, "it has taken several steps");
    assert_eq!(numbers(&user, "balances", "balance"), [0].into());
}
