//! Rows that a join keeps under a live hold are not late behind the next repartition.

use super::*;

const JOINS: &str = "CREATE STREAM out AS SELECT a.v, b.v AS w, m.v AS x
    FROM a FULL JOIN b WITHIN '100ms' ON a.g = b.g FULL JOIN m WITHIN '100ms' ON a.g = m.g";

/// Ordered rows of three inputs, most of which have no partner.
fn sparse_rows(rng: &mut Rng, phase: i64) -> Input {
    let times = (phase * 40..(phase + 1) * 40).map(|nth| 10_000 + nth * 100);
    let rows = times.flat_map(|time| ["in", "other", "m"].map(|topic| (topic, time)));
    rows.map(|(topic, time)| {
        let (tp, keyed) = row(topic, &format!("k{}", rng.below(9)), time, time);
        (tp, SimRecord { key: keyed.key, ..record("", rng.below(9), time, time) })
    })
    .collect()
}

/// With seed 5, a hold falls and rises again between two commits.
#[test]
fn live_outer_joins_in_a_row_equal_their_backlog() {
    let mut rng = Rng::seeded(0);
    let phases: Vec<Input> = (0..3).map(|phase| sparse_rows(&mut rng, phase)).collect();
    let expected = over_backlog(JOINS, &phases.concat());
    each_seed(6, |seed| {
        let chain = Chain::new(seed, &[JOINS], scenario(3, NONE));
        let (link, world) = (&chain.links[0], &chain.world);
        link.config.borrow_mut().poll_records = 1_000;
        (0..2).for_each(|_| link.start());
        chain.run(&[0], world.below(500) as i64);
        world.faults.set([ALL, NONE][seed as usize % 2]);
        for phase in &phases {
            chain.append(phase);
            if link.alive() < 3 && world.below(2) == 0 {
                link.start();
            }
            (0..world.below(30)).for_each(|_| link.step());
        }
        assert_eq!(chain.settle(&[0]), expected);
    });
}
