//! Event time that advances without a row, and rows that must not advance it.

use super::*;

const HOUR_MS: i64 = 3_600_000;

/// One query or a chain of three, which counts in windows of ten seconds. The event time is `v`.
struct Counts {
    chain: Chain,
    links: Vec<usize>,
    last: String,
    start_ms: i64,
}

impl Counts {
    fn each(options: &str, test: &dyn Fn(&Counts)) {
        let declare = |name, topic, options| {
            format!(
                "CREATE STREAM {name} (k string KEY, g string, v timestamp)
                 WITH (topic = '{topic}', timestamp = 'v' {options});"
            )
        };
        let streams = declare("e", "in", options) + &declare("f", "m", "") + &declare("h", "n", "");
        let count = |from, by| {
            format!(
                "{streams} CREATE TABLE out AS SELECT count(*) AS c FROM {from}
                 GROUP BY {by}, TUMBLE('10s') EMIT FINAL"
            )
        };
        let kept = "e WHERE k <> 'discarded'";
        let first = format!("{streams} INSERT INTO f SELECT * FROM {kept}");
        let second = format!("{streams} INSERT INTO h SELECT * FROM f");
        for all in
            [vec![count(kept, "k")], vec![count(kept, "g")], vec![first, second, count("h", "g")]]
        {
            println!("{all:?}");
            let chain = Chain::calm(&all.iter().map(String::as_str).collect::<Vec<_>>());
            let (links, start_ms) =
                ((0..all.len()).collect(), chain.world.clock.wall_ms() - 100_000);
            test(&Counts { chain, links, last: all[all.len() - 1].clone(), start_ms });
        }
    }

    fn write(&self, key: &str, seconds: impl IntoIterator<Item = i64>) {
        let now_ms = self.chain.world.clock.wall_ms();
        let rows = seconds.into_iter().map(|s| row("in", key, self.start_ms + s * 1000, now_ms));
        self.chain.append(&rows.collect());
    }

    /// The values of all records in `out` after that long, sorted. A tombstone is 0.
    fn after(&self, seconds: i64) -> Vec<i64> {
        for _ in 0..seconds {
            self.chain.run(&self.links, 200);
            self.chain.world.clock.advance(800);
        }
        let count = |row: Vec<u8>| {
            serde_json::from_slice::<serde_json::Value>(&row).unwrap()["c"].as_i64().unwrap()
        };
        let records = self.chain.links[0].committed("out").into_iter();
        let mut counts: Vec<_> = records.map(|r| r.value.map_or(0, count)).collect();
        counts.sort_unstable();
        counts
    }

    fn restart(&self) {
        self.chain.links.iter().for_each(|link| link.stop_all());
    }

    fn rebuild(&self) {
        self.chain.edit(self.links.len() - 1, &self.last.replace("count(*)", "count(v)"));
    }
}

#[test]
fn idle_after_closes_a_window_once_through_restarts_and_rebuilds() {
    Counts::each(", idle_after = '3s'", &|counts| {
        counts.write("a", [0, 0, 1]);
        assert!(counts.after(4).is_empty());
        counts.restart();
        assert_eq!(counts.after(20), [3]);
        counts.rebuild();
        assert_eq!(counts.after(10), [3]);
        counts.write("a", [60, 61]);
        assert_eq!(counts.after(20), [2, 3]);
    });
}

#[test]
fn a_rebuild_keeps_the_window_that_a_discarded_row_has_closed() {
    Counts::each("", &|counts| {
        counts.write("a", 0..15);
        counts.write("discarded", [35]);
        assert_eq!(counts.after(20), [5, 10]);
        counts.rebuild();
        assert_eq!(counts.after(10), [5, 10]);
    });
}

#[test]
fn a_rejected_row_does_not_stop_idle_after() {
    Counts::each(", idle_after = '3s'", &|counts| {
        counts.write("a", [0, 365 * 86_400, 0, 1]);
        assert_eq!(counts.after(25), [3]);
    });
}

#[test]
fn a_lowered_bound_protects_a_chain_or_its_reader_warns() {
    for bounded_links in [1, 3] {
        Counts::each("", &|counts| {
            for link in counts.chain.links.iter().rev().take(bounded_links) {
                link.config.borrow_mut().timestamp_ahead_ms = 60_000;
            }
            counts.write("a", (0..15).chain([1800]));
            assert_eq!(counts.after(12), [10]);
            counts.write("a", 15..25);
            counts.write("discarded", [35]);
            let (output, last) = (counts.after(15), counts.links.len() - 1);
            if bounded_links > last {
                assert_eq!(output, [5, 10, 10]);
            } else {
                assert_eq!(output, [10, 10]);
                assert!(counts.chain.warnings(last).contains("on the upstream queries too"));
            }
        });
    }
}

#[test]
fn a_row_two_hours_ahead_makes_no_row_late() {
    for (key, before) in [("a", 0), ("a", 5), ("discarded", 5)] {
        Counts::each("", &|counts| {
            counts.write("a", 0..before);
            counts.write(key, [7300]);
            assert!(counts.after(12).is_empty());
            counts.restart();
            counts.write("a", before..25);
            assert_eq!(counts.after(20), [10, 10]);
            counts.restart();
            counts.chain.world.clock.advance(if key == "a" { 5 * HOUR_MS } else { 0 });
            counts.rebuild();
            counts.write("a", 25..27);
            assert_eq!(counts.after(10), [10, 10]);
            if key == "a" {
                counts.write("a", [7400]);
                assert_eq!(counts.after(20), [1, 7, 10, 10]);
            }
        });
    }
}

#[test]
fn future_rows_close_the_windows_of_past_and_of_wholly_future_data() {
    for first in [-90_000, 9_000] {
        Counts::each("", &|counts| {
            counts.write("a", [first, first]);
            counts.after(2);
            counts.write("a", [20_000]);
            assert_eq!(counts.after(20), [2]);
        });
    }
}
