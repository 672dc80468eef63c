//! A run that another may not repeat has a warning, also after a restart.

use super::*;
use crate::run::deploy::replay_caveat;

const TEMPORAL: &str = "CREATE STREAM out AS SELECT a.v, t.v AS w
    FROM a LEFT JOIN t FOR SYSTEM_TIME AS OF _timestamp ON a.k = t.k";

impl Chain {
    /// Checks the warnings of the last application, before and after a restart of all.
    fn assert_warns(&self, text: &str) {
        for _ in 0..2 {
            let links: Vec<usize> = (0..self.links.len()).collect();
            (0..25 * links.len()).for_each(|_| self.run(&links, 1));
            let warnings = self.warnings(self.links.len() - 1);
            assert!(
                warnings.contains(text) && warnings.is_empty() == text.is_empty(),
                "{warnings}"
            );
            self.links.iter().for_each(|link| link.stop_all());
        }
    }

    fn replay_caveat(&self) -> String {
        let committed = self.world.group.borrow().offsets.clone();
        replay_caveat(&self.links[0].plan.borrow(), &committed).unwrap_or_default()
    }
}

fn with_backlog(statements: &[&str], input: &[(&str, i64)]) -> Chain {
    let chain = Chain::calm(statements);
    chain.append(&input.iter().map(|(topic, time)| row(topic, "x", *time, *time)).collect());
    chain
}

#[test]
fn a_lookup_warns_unless_its_table_precedes_all_rows() {
    let input = |time| [("other", 10_000), ("other", 30_000), ("in", time)];
    with_backlog(&[LOOKUP], &input(20_000)).assert_warns("no newer than the table's last change");
    with_backlog(&[LOOKUP], &input(40_000)).assert_warns("");
    with_backlog(&[TEMPORAL], &input(20_000)).assert_warns("");
}

#[test]
fn a_backlog_warns_of_compacted_versions_and_expired_tombstones() {
    for (sql, is_deleted) in [(TEMPORAL, false), (TEMPORAL, true), (LOOKUP, true)] {
        let chain = with_backlog(&[sql], &[("other", 10_000), ("in", 20_000)]);
        let (tp, mut last) = row("other", "x", 2, 30_000);
        last.value.take_if(|_| is_deleted);
        chain.append(&vec![(tp.clone(), last)]);
        chain.world.set_config("other", "cleanup.policy", "compact");
        chain.world.roll_segments("other");
        for days in [1, 3] {
            chain.world.topics.borrow_mut().get_mut(&tp).unwrap().clean(days * 86_400_000);
        }
        assert_eq!(chain.links[0].committed("other").is_empty(), is_deleted);
        chain.assert_warns("compaction may have removed versions of other");
    }
}

#[test]
fn the_lookups_of_an_earlier_release_are_not_taken_for_repeatable() {
    let chain = with_backlog(&[LOOKUP], &[("other", 10_000), ("in", 20_000)]);
    chain.assert_warns("");
    assert_eq!(chain.replay_caveat(), "");
    for offset in chain.world.group.borrow_mut().offsets.values_mut() {
        let entries = offset.metadata.take().unwrap();
        offset.metadata = entries.split(' ').find(|e| e.starts_with("plan=")).map(str::to_owned);
    }
    chain.append(&vec![row("in", "x", 1, 30_000)]);
    chain.assert_warns("an earlier release");
    assert!(chain.replay_caveat().contains("an earlier release"));
}

#[test]
fn a_lookup_warns_if_other_processes_read_its_table() {
    let chain = Chain::new(0, &[LOOKUP], scenario(2, NONE));
    let version = |p| (TopicPartition::new("other", p), record("x", 0, 1, 1));
    chain.append(&(0..PARTITIONS).map(version).collect());
    (0..2).for_each(|_| chain.links[0].start());
    chain.links[0].settle();
    chain.assert_warns("several processes");
}

#[test]
fn a_temporal_join_warns_of_records_beyond_its_grace_period() {
    for (topic, needed) in [("in", "needed: 5000 ms"), ("other", "needed: 5001 ms")] {
        let chain = with_backlog(&[TEMPORAL], &[("other", 10_000), ("in", 20_000)]);
        chain.assert_warns("");
        chain.append(&vec![row(topic, "x", 1, 15_000)]);
        chain.assert_warns(needed);
        assert!(chain.replay_caveat().contains("after a grace period"));
    }
}

#[test]
fn a_chain_warns_if_one_query_would_have_late_rows() {
    let input = [("in", 10_000), ("in", 15_000), ("in", 11_000)];
    let rekey = "INSERT INTO n SELECT g AS k, g, v FROM m";
    with_backlog(&[COPY, rekey, &sums("n")], &input).assert_warns("needed: 4000 ms");
    let covered = sums("n").replace("EMIT", "GRACE '4s' EMIT");
    with_backlog(&[COPY, rekey, &covered], &input).assert_warns("");
}

#[test]
fn late_rows_are_a_caveat_of_a_rebuild_and_may_come_from_a_hidden_writer() {
    let chain = with_backlog(&[&sums("a")], &[("in", 15_000)]);
    let protocol = ("security.protocol".into(), "SASL_SSL".into());
    chain.links[0].config.borrow_mut().client.push(protocol);
    chain.assert_warns("");
    chain.append(&vec![row("in", "x", 1, 11_000)]);
    chain.run(&[0], 1_000);
    assert!(chain.warnings(0).contains("allow Read on its topic APP-streams-commits"));
    assert!(chain.replay_caveat().contains("after a grace period"));
}

#[test]
fn a_live_input_that_trails_is_not_late_behind_a_buffer_and_a_repartition() {
    let sql = "CREATE TABLE out AS SELECT a.g, count(*) AS n, sum(b.v) AS s
        FROM a LEFT JOIN b WITHIN '300ms' ON a.k = b.k GROUP BY a.g, TUMBLE('1s') EMIT FINAL";
    each_seed(2, |seed| {
        let processes = 1 + seed as usize % 2;
        let live = Chain::new(seed, &[sql], scenario(processes, NONE));
        (0..processes).for_each(|_| live.links[0].start());
        live.links[0].settle();
        let mut input = rows(seed, 0);
        input.sort_by_key(|(tp, _)| tp.clone());
        for partition in input.chunk_by(|a, b| a.0 == b.0) {
            live.append(&partition.to_vec());
            live.run(&[0], 500);
        }
        assert_eq!(live.settle(&[0]), over_backlog(sql, &input));
        assert_eq!(live.warnings(0), "");
        live.append(&vec![row("in", "x", 1, 1)]);
        live.run(&[0], 1_000);
        assert_eq!(live.warnings(0).contains("beyond its grace period"), processes > 1);
    });
}

#[test]
fn a_chain_warns_of_disorder_in_a_time_column_that_only_its_reader_has() {
    let reader = format!(
        "CREATE STREAM c (k string KEY, g string, v timestamp) WITH (topic = 'm', timestamp = 'v');
         {}",
        sums("c").replace("sum(v)", "count(*)")
    );
    for (grace, warning) in [("3s", "its time column is not that of its writers"), ("6s", "")] {
        let chain = Chain::calm(&[COPY, &reader.replace("EMIT", &format!("GRACE '{grace}' EMIT"))]);
        let times = [10_000, 15_000, 11_000].into_iter().zip(20_000..);
        chain.append(&times.map(|(time, written)| row("in", "x", time, written)).collect());
        chain.assert_warns(warning);
    }
}
