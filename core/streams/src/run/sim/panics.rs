//! A panic in a user function must make the member leave its group at once, so that the others do
//! not wait for its session timeout. An abandoned application must end as promptly.

use super::cluster::{SimCluster, World};
use super::log::SimRecord;
use super::{NONE, PARTITIONS};
use crate::build::{Builder, Source};
use crate::run::shutdown::shutdown_channel;
use crate::run::worker::Worker;
use crate::run::{Config, SharedStatus};
use crossbeam_channel::bounded;
use std::rc::Rc;
use std::sync::Arc;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::ops::Functions;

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

#[test]
fn an_abandoned_application_calls_no_further_operator() {
    let world = Rc::new(World::new(7, NONE));
    world.add_topic("in", 1);
    world.append(
        &TopicPartition::new("in", 0),
        SimRecord { key: None, value: Some(b"x".to_vec()), time: 1 },
    );
    let b = Builder::new();
    b.stream(Source::text("in")).foreach("first").foreach("second").to("out");
    let plan = Arc::new(b.plan().and_then(|p| p.check()).expect("a plan"));
    let ((_requests, inbox), (_trigger, signal)) = (bounded(0), shutdown_channel());
    let status = SharedStatus::new(signal);
    let abandoned = status.abandoned.clone();
    let functions = Functions::default()
        .with_foreach("first", move |_| {
            abandoned.store(true, std::sync::atomic::Ordering::Relaxed);
            Ok(())
        })
        .with_foreach("second", |_| panic!("the batch continues"));
    let mut config = Config::new("program", "");
    config.client.push(("transactional.id".into(), "query".into()));
    let cluster = Box::new(SimCluster { world: world.clone(), id: 0 });
    let worker = Worker::new(cluster, world.clock.clone(), plan, functions, config, inbox, status);
    assert!(worker.run().unwrap_err().message().ends_with("uncommitted work was discarded"));
    assert!(world.group.borrow().offsets.is_empty());
}
