//! A table's key that is in several partitions has the row that a one-off query finds.

use super::*;
use crate::build::{Builder, Source, To};
use crate::types::Type;

fn latest_rows(input: &Input) -> Vec<String> {
    let last: BTreeMap<_, _> = input.iter().map(|(tp, r)| ((&r.key, tp.partition), r)).collect();
    let mut last = Vec::from_iter(last);
    last.sort_by_key(|((_, partition), record)| (record.time, *partition));
    let latest: BTreeMap<_, _> = last.into_iter().map(|((key, _), r)| (key, &r.value)).collect();
    let text = |bytes: &Option<Vec<u8>>| String::from_utf8(bytes.clone()?).ok();
    let rows = latest.into_iter().filter_map(|(key, value)| {
        Some(format!(r#"{{"k":"{}",{}"#, text(key)?, &text(value)?[1..]))
    });
    rows.collect()
}

#[test]
fn the_latest_record_wins_in_a_backlog_live_and_after_restarts() {
    each_seed(10, |seed| {
        let time = ["", ", timestamp = 'v'"][seed as usize / 2 % 2];
        let sql = format!(
            "CREATE TABLE u (k string KEY, g string, v timestamp) WITH (topic = 'other' {time});
             CREATE TABLE out AS SELECT k, g, epoch_ms(v) AS v FROM u"
        );
        let state_max_bytes = (cfg!(feature = "spill") && seed % 8 == 6).then_some(4000);
        let kind = Scenario { state_max_bytes, ..scenario(1 + seed as usize % 2, ALL) };
        let (chain, mut input) = (Chain::new(seed, &[&sql], kind), Input::new());
        if seed % 10 >= 8 {
            let source = Source::json("other", &[("g", Type::String), ("v", Type::Int)]);
            let builder = Builder::new();
            builder
                .table(source.key("k", Type::String))
                .to(To::from("out").columns(&["k", "g", "v"]));
            chain.links[0].edit(&builder);
        }
        let below = |n| chain.world.below(n);
        for phase in 0..4 {
            // The second phase is newer than the first, so it needs no earlier versions.
            let base = if phase == 1 { 20 } else { 0 };
            let draw = |_| {
                let (key, time) = (format!("k{}", below(8)), base + below(20) as i64);
                let mut record = record(&key, below(9), below(1000) as i64, time);
                record.value.take_if(|_| below(5) == 0);
                (TopicPartition::new("other", below(PARTITIONS as u64) as i32), record)
            };
            let records = (0..20).map(draw).collect();
            chain.append(&records);
            input.extend(records);
            chain.links[0].churn();
            chain.links[0].settle();
            assert_eq!(chain.output(), latest_rows(&input), "phase {phase}");
            if below(2) == 0 {
                chain.links[0].stop_all();
            }
        }
    });
}
