//! A panic in a user function must make the member leave its group at once, so that the others do
//! not wait for its session timeout.

use super::cluster::{SimCluster, World};
use super::log::SimRecord;
use super::{NONE, PARTITIONS};
use crate::build::{Builder, Source};
use crate::ops::Functions;
use crate::run::shutdown::shutdown_channel;
use crate::run::worker::Worker;
use crate::run::{Config, SharedStatus};
use crossbeam_channel::bounded;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_client::TopicPartition;

#[test]
fn a_program_whose_function_panics_leaves_its_group() {
    let world = Rc::new(World::new(7, NONE));
    world.add_topic("in", PARTITIONS);
    world.append(
        &TopicPartition::new("in", 0),
        SimRecord { key: None, value: Some(b"x".to_vec()), time: 1 },
    );
    let b = Builder::new();
    b.stream(Source::text("in")).foreach("look").to("out");
    let plan = Arc::new(b.plan().and_then(|p| p.check()).expect("a plan"));
    let functions =
        Functions::default().with_foreach("look", |rows| panic!("{} row is odd", rows.num_rows()));
    let ((_asks, inbox), (_bell, signal)) = (bounded(0), shutdown_channel());
    let cluster = Box::new(SimCluster { world: world.clone(), id: 0 });
    let worker = Worker::new(
        cluster,
        world.clock.clone(),
        plan,
        functions,
        Config::new("program", ""),
        inbox,
        SharedStatus::new(signal),
    );
    let e = worker.run().expect_err("its function panics");
    assert_eq!(e.message(), "the function \"look\" panicked: 1 row is odd");
    assert_eq!(world.group.borrow().members(), 0);
}
