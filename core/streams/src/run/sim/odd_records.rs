//! Records that cannot be read or written, under limits that change, and their replay.

use super::log::SimRecord;
use super::statements::{checked, program, record};
use super::{ALL, Guarantee, NONE, SimApplication, each_seed};
use crate::build::{Builder, Source};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Code;
use wellhead_base::env::Clock;
use wellhead_client::TopicPartition;

const HOUR_MS: i64 = 3_600_000;
const YEAR_9999_MS: i64 = 253_402_214_400_000;
const LIMITS: [(&str, &str); 3] = [
    ("max.message.bytes", "1000"),
    ("message.timestamp.after.max.ms", "3600000"),
    ("message.timestamp.before.max.ms", "864000000"),
];

impl SimApplication {
    pub(super) fn set_property(&self, name: &str, value: &str) {
        self.config.borrow_mut().client.push((name.into(), value.into()));
    }

    fn json_values(&self, topic: &str) -> Vec<Value> {
        let values = self.committed(topic).into_iter().filter_map(|r| r.value);
        values.map(|value| serde_json::from_slice(&value).unwrap()).collect()
    }

    pub(super) fn live_records(&self, topic: &str) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let last: BTreeMap<_, _> =
            self.committed(topic).into_iter().map(|r| (r.key, r.value)).collect();
        last.into_iter().filter_map(|(key, value)| key.zip(value)).collect()
    }

    /// One process replays, and may crash.
    pub(super) fn replay(&self, token: &str) {
        self.stop_all();
        self.set_property("processing.guarantee", "exactly_once_v2");
        self.set_property("dead.letter.replay", token);
        if self.kind.guarantee == Guarantee::ExactlyOnce {
            self.world.faults.set(self.kind.faults);
            self.start();
            (0..20).for_each(|_| _ = self.turn());
        }
        self.settle();
    }

    fn write_row(&self, key: u64, value: Option<Value>, time: i64) {
        let value = value.map(|value| value.to_string().into());
        self.write("in", SimRecord { key: Some(format!("k{key}").into()), value, time });
    }
}

#[test]
fn each_record_is_written_or_a_dead_letter_and_a_replay_completes_the_stream() {
    let sql = |ty| {
        format!(
            "CREATE STREAM a (k string KEY, id int, pad string, x {ty}) WITH (topic = 'in');
         CREATE STREAM out AS SELECT * FROM a"
        )
    };
    each_seed(8, |seed| {
        let application = program(seed, &sql("int"), 3, ALL);
        let (world, is_exact) =
            (&application.world, application.kind.guarantee == Guarantee::ExactlyOnce);
        application.set_property("dead.letter.topic", "bad");
        world.undescribable.borrow_mut().extend((seed % 2 == 1).then_some("out"));
        application.settle();
        LIMITS.iter().for_each(|(name, value)| world.set_config("out", name, value));
        world.set_config("bad", "max.message.bytes", "1000");

        let mut good = Vec::new();
        for id in 0..60 {
            let (now, kind) = (world.clock.wall_ms(), world.below(12) as usize);
            let time = *[now + 2 * HOUR_MS, YEAR_9999_MS, now * 1000, 5].get(kind).unwrap_or(&now);
            let pad = "x".repeat(if kind == 4 { 2000 } else { 1 });
            let x = if kind == 5 { json!([1]) } else { json!(1) };
            application.write_row(id, Some(json!({"id": id, "pad": pad, "x": x})), time);
            good.extend((kind > 5).then_some(id));
            if id % 20 == 19 {
                application.churn();
            }
        }

        let check = |expected: &[u64]| {
            let mut ids: Vec<_> = application
                .json_values("out")
                .iter()
                .map(|row| row["id"].as_u64().unwrap())
                .collect();
            let mut keys: Vec<_> =
                application.committed("bad").into_iter().map(|r| r.key).collect();
            ids.sort_unstable();
            keys.sort();
            if !is_exact {
                ids.dedup();
                keys.dedup();
            }
            assert_eq!((&ids[..], keys.len()), (expected, 60 - good.len()));
        };

        application.settle();
        check(&good);
        application.replay("in vain");
        check(&good);

        application.stop_all();
        world.configure("out", &[]);
        application.plan.replace(checked(&sql("json")));
        application.idle(31);
        application.settle();
        check(&good);

        for token in ["first", "second"] {
            application.replay(token);
            check(&(0..60).collect::<Vec<_>>());
        }
        assert_eq!(application.live_records("program-streams-dead-letters").len(), 0);
    });
}

#[test]
fn no_stale_row_stays_in_a_table_or_returns_to_it() {
    let sql = |filter| {
        format!(
            "CREATE TABLE a (k string KEY, g string, pad string) WITH (topic = 'in');
         CREATE TABLE out AS SELECT g, max(pad) AS pad FROM a WHERE g <> '{filter}' GROUP BY g"
        )
    };
    each_seed(8, |seed| {
        let application = program(seed, &sql(""), 3, ALL);
        let (world, mut sizes) = (&application.world, BTreeMap::new());
        application.settle();
        let topics: BTreeSet<_> = world.topics.borrow().keys().map(|tp| tp.topic.clone()).collect();
        for topic in topics.iter().filter(|topic| !topic.contains("-streams-")) {
            LIMITS.iter().for_each(|(name, value)| world.set_config(topic, name, value));
        }

        for step in 0..60 {
            let (key, size) = (world.below(9), [0, 1 + step, 2000 + step][world.below(3) as usize]);
            let row = json!({"g": key.to_string(), "pad": "x".repeat(size)});
            let time = world.clock.wall_ms() + 2 * HOUR_MS * i64::from(world.below(9) == 0);
            application.write_row(key, (size > 0).then_some(row), time);
            sizes.insert(key.to_string().into_bytes(), size);
            if step % 12 == 11 {
                application.churn();
            }
        }
        application.settle();

        if seed % 2 == 1 {
            application.stop_all();
            application.plan.replace(checked(&sql("0")));
            sizes.remove(&b"0"[..]);
            application.settle();
        }

        let check = |size_max| {
            let size = |row: &[u8]| {
                serde_json::from_slice::<Value>(row).unwrap()["pad"].as_str().unwrap().len()
            };
            let found: BTreeMap<_, _> = application
                .live_records("out")
                .into_iter()
                .map(|(k, row)| (k, size(&row)))
                .collect();
            let mut expected = sizes.clone();
            expected.retain(|_, size| (1..size_max).contains(size));
            assert_eq!(found, expected, "up to {size_max} bytes");
        };
        check(1000);
        world.set_config("out", "max.message.bytes", "9000");
        application.replay("1");
        check(9000);
    });
}

#[test]
fn a_null_key_for_a_compacted_topic_is_a_dead_letter() {
    let sql = "CREATE STREAM a (k string KEY, v int) WITH (topic = 'in');
               CREATE STREAM out AS SELECT * FROM a";
    let application = program(4, sql, 1, NONE);
    application.settle();
    application.world.set_config("out", "cleanup.policy", "compact");
    for key in [None, Some(b"k".to_vec())] {
        let record = SimRecord { key, value: Some(b"{}".to_vec()), time: 1 };
        application.world.append(&TopicPartition::new("in", 0), record);
    }
    application.settle();
    let letters = application.json_values("program-streams-dead-letters");
    assert_eq!((application.committed("out").len(), letters.len()), (1, 1));
    assert!(letters[0]["letter"]["reason"].as_str().unwrap().contains("has no key"));
}

#[test]
fn an_unreadable_record_behind_waiting_rows_is_reported_once() {
    each_seed(2, |seed| {
        let sql =
            "CREATE STREAM a (v int) WITH (topic = 'in'); CREATE STREAM out AS SELECT v FROM a";
        let (application, builder) = (program(seed * 8 + 4, sql, 2, ALL), Builder::new());
        let [a, b] =
            super::INPUTS.map(|t| builder.stream(Source::json(t, &[("v", crate::Type::Int)])));
        a.merge(&b).to("out");
        a.dead_letters().to("side");
        application.edit(&builder);
        application.set_property("dead.letter.topic", "bad");
        application.config.borrow_mut().poll_records = 4;
        for i in 0..200 {
            let value = Some(if i % 2 == 0 { "{}" } else { "oops" }.into());
            application.write("in", SimRecord { key: Some("k".into()), value, time: 1000 + i });
            application.write("other", record("k", 0, 0, 1 + i));
        }
        for _ in 0..4 {
            application.churn();
            application.stop_all();
        }
        application.settle();
        assert_eq!(["side", "bad"].map(|topic| application.committed(topic).len()), [100, 100]);
    });
}

#[test]
fn a_failed_value_in_over_or_a_join_condition_names_its_record() {
    let over = "OVER (PARTITION BY g ORDER BY _timestamp) AS x FROM a";
    let queries = [
        format!("STREAM out AS SELECT sum(1 % v) {over}"),
        format!("STREAM out AS SELECT lag(1 % v) {over}"),
        "STREAM out AS SELECT a.v FROM a JOIN b WITHIN 1 HOUR ON a.g = b.g AND b.v % a.v >= 0"
            .into(),
        "STREAM out AS SELECT a.v FROM a JOIN t FOR SYSTEM_TIME AS OF PROCTIME()
         ON a.g = t.k AND t.v % a.v >= 0"
            .into(),
        "TABLE out AS SELECT a.v FROM a LEFT JOIN b ON a.g = b.g AND b.v % a.v >= 0".into(),
    ];
    for (seed, query) in (1..).zip(queries) {
        let sql = format!(
            "CREATE STREAM a (k string KEY, g string, v int) WITH (topic = 'in', strict = true);
             CREATE STREAM b (k string KEY, g string, v int) WITH (topic = 'other');
             CREATE TABLE t (k string KEY, g string, v int) WITH (topic = 'other'); CREATE {query}"
        );
        let application = program(seed, &sql, 1, NONE);
        application.write("other", record("k0", 0, 7, 0));
        for n in 0..60 {
            let record = record("", 0, (n - 40i64).abs(), 1000 + n);
            application.world.append(&TopicPartition::new("in", n as i32 % 3), record);
        }
        let error = application.skip_failing_record(Code::BAD_MSG);
        assert!(error.contains("in-1 at offset 13"), "{query}: {error}");
        application.settle();
        assert!(application.committed("out").len() > 50, "{query}");
    }
}
