//! A fault at any read or write of the spill file is an error, and never a panic.

use super::equivalence::budget;
use crate::state::spill::{FAULT, FAULT_DELAY, Fault};
use crate::test_topologies::{NAMES, Topology, value};
use crate::{Code, Keys, Result};
use wellhead_base::env::Rng;

fn run(topology: &Topology, rng: &mut Rng) -> Result<()> {
    let (budget, _dir) = budget(4000);
    let (mut driver, topics) = (topology.driver(Some(&budget)), topology.topics());
    for n in 0..2000 {
        let (key, row) =
            (format!("k{}", rng.below(16)), value(rng.below(16), &format!("{n:1500}")));
        let topic = &topics[rng.below(topics.len() as u64) as usize];
        driver.pipe(topic, Some(key.as_bytes()), Some(row.as_bytes()), 1000 + n)?;
        if n % 4 == 3 {
            driver.engine().drain(&mut |_, _, _, _| {});
            topology.table.map(|table| driver.find(table, &Keys::of([key]))).transpose()?;
        }
        budget.check()?;
    }
    Ok(())
}

#[test]
fn every_store_reports_a_full_or_damaged_file() {
    let mut indexed = Topology::new("count", 1);
    let builder = crate::build::Builder::new();
    let sql =
        "CREATE TABLE a (k string KEY, v string); SELECT count(DISTINCT v), mode(v), max(v) FROM a";
    builder.sql(sql).unwrap().table().unwrap().to("out");
    (indexed.plan, indexed.table) = (builder.plan().unwrap(), None);
    let all = NAMES.map(|name| (name, Topology::new(name, 40))).into_iter();
    let mut rng = Rng::seeded(0);
    for (name, topology) in all.chain([("indexed", indexed)]) {
        for _ in 0..wellhead_base::testing::rounds(1) {
            for fault in [Fault::BitFlip, Fault::DiskFull, Fault::LostWrites] {
                FAULT.set(Some(fault));
                FAULT_DELAY.set(rng.below(100) as usize);
                let error = run(&topology, &mut rng).expect_err(name);
                let cause =
                    if fault == Fault::DiskFull { "the disk is full" } else { "is damaged" };
                assert!(
                    error.code == Code::FS && error.message().contains(cause),
                    "{name}: {error}"
                );
            }
        }
    }
}
