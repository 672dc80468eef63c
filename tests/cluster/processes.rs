//! Processes of the command that are killed: each of three in turn, and two of five at once.

use wellhead_cluster_tests::nodes::{Life, NODES, Nodes, Process};
use wellhead_cluster_tests::work::{self, Group, Writer};

const SOME: usize = 3_000;

#[test]
fn each_node_is_killed_in_turn_and_nothing_acknowledged_is_lost() {
    let mut nodes: Nodes<Process> = Nodes::start();
    let (bootstrap, admin) = work::together_on_t(&nodes);
    let writer = Writer::start(&bootstrap, "t");
    let group = Group::start(&bootstrap, "t", "g", 2);
    writer.goes_on(SOME);
    for i in 0..NODES {
        writer.gap();
        nodes.take(i).kill();
        writer.goes_on(SOME);
        eprintln!("node {i} killed: nothing was acknowledged for {} ms", writer.gap().as_millis());
        nodes.again(i);
        work::in_sync(&admin, "t", NODES);
    }
    let acknowledged = writer.finish();
    work::check(&bootstrap, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(work::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
}

#[test]
fn two_of_five_are_killed_at_once_and_nothing_acknowledged_is_lost() {
    let mut nodes: Nodes<Process> = Nodes::start();
    let first = nodes.life(0).address();
    let admin = work::admin(&first);
    (NODES..5).for_each(|_| nodes.add());
    work::brokers(&admin, 5);
    work::voters(&first, 5);
    let (bootstrap, admin) = (nodes.bootstrap(), work::admin(&nodes.bootstrap()));
    work::create_on(&admin, "t", 5);
    work::in_sync(&admin, "t", 5);
    let writer = Writer::start(&bootstrap, "t");
    let group = Group::start(&bootstrap, "t", "g", 2);
    writer.goes_on(SOME);
    // The first one led the metadata when the others came.
    for pair in [[0, 1], [2, 3]] {
        writer.gap();
        let both = pair.map(|i| nodes.take(i));
        both.into_iter().for_each(Process::kill);
        writer.goes_on(SOME);
        eprintln!(
            "nodes {pair:?} killed: nothing was acknowledged for {} ms",
            writer.gap().as_millis()
        );
        pair.iter().for_each(|i| nodes.again(*i));
        work::in_sync(&admin, "t", 5);
    }
    let acknowledged = writer.finish();
    work::check(&bootstrap, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(work::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
}
