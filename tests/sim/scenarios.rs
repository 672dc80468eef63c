//! Transaction scenarios without random faults: a crash at each disk operation in turn, a write
//! that races its abort, and the number of syncs that commits and plain records cost.

use crate::plan::Plan;
use crate::trace::Trace;
use crate::transactions::requests::{self, Session};
use crate::transactions::{DATA, FSYNC, Options, PAGE_CACHE, Protocol, Record};
use crate::world::{Outcome, Step, Stop, World, broken, decode};
use wellhead_base::Code;
use wellhead_log::sim::Op;
use wellhead_record::BuilderOptions;
use wellhead_wire::Request;
use wellhead_wire::messages::ProduceRequest;

/// Enrolment, data with offsets, decision, markers.
const ROUNDS_PER_COMMIT: u64 = 4;
/// This many disk operations cover InitProducerId and the first transactions.
const CRASH_POINTS: u64 = 125;

/// Runs the `n`th scenario. 500 consecutive ones cover all crash points of both protocols, each
/// with a kill and with a power failure.
pub fn run(n: u64, print: bool) -> Step {
    let protocol = [Protocol::V1, Protocol::V2][n as usize % 2];
    if n < 2 {
        count_syncs(protocol, print)?;
    } else if n == 2 {
        abort_overtakes_write(print)?;
    }
    let options =
        Options { protocol: Some(protocol), producers: 1, abort_percent: 40, ..Options::default() };
    let plan = Plan { cuts: n % 4 < 2, transactions: Some(options), ..Plan::without_faults() };
    let mut world = World::new(n / 4 / CRASH_POINTS, plan, Trace::new(print));
    world.restart()?;
    world.wait_for_transactions(|w| (!w.is_ready()).then(|| "topics".into()))?;
    world.disk.power_off_at(world.disk.changes() + n / 4 % CRASH_POINTS);
    match world.wait_for_transactions(|_| Some("the crash".into())) {
        Err(Stop::Crash) => world.restart()?,
        other => return other,
    };
    world.finish_transactions()
}

fn start(print: bool) -> Step<World> {
    let mut world = World::new(0, Plan::without_faults(), Trace::new(print));
    world.restart()?;
    for partition in DATA {
        call(&mut world, requests::create_topic(partition, 1, 1 << 20))?;
    }
    for key_type in [0, 1] {
        call(&mut world, requests::find_coordinator(key_type))?;
    }
    Ok(world)
}

fn init(world: &mut World, id: char, protocol: Protocol) -> Step<Session> {
    let mut session = Session::new(id, protocol);
    let granted = call(world, session.init(60_000))?;
    (session.producer_id, session.epoch) = (granted.producer_id, granted.producer_epoch);
    Ok(session)
}

/// A v1 batch is verified, and its abort marker is appended before it (KAFKA-14884).
fn abort_overtakes_write(print: bool) -> Step {
    let world = &mut start(print)?;
    let (aborting, mut other) = (init(world, 'a', Protocol::V1)?, init(world, 'b', Protocol::V2)?);
    call(world, aborting.add_partition(FSYNC))?;
    commit(world, &mut other, 0)?;
    // The first batch takes two rounds, for its predecessor's markers and for its enrolment. The
    // second waits behind it, while the abort takes one round.
    let batches = [other, aborting].map(|session| session.produce(FSYNC, 0, &[Record::default()]));
    for (version, request) in &batches {
        world.send(0, *version, request)?;
    }
    call(world, aborting.end(false))?;
    (0..ROUNDS_PER_COMMIT).try_for_each(|_| world.tick(1))?;
    let [_, (_, Outcome::Answer(bytes))] = &world.answers()[..] else {
        return broken("T-LIVE a batch got no response");
    };
    let response = decode::<ProduceRequest>(bytes, batches[1].0)?;
    match Code(response.responses[0].partition_responses[0].error_code) {
        Code::INVALID_TXN_STATE => Ok(()),
        code => broken(format!("T-ENROL a batch after its abort marker got {code:?}")),
    }
}

fn count_syncs(protocol: Protocol, print: bool) -> Step {
    const COMMITS: i32 = 5;
    let world = &mut start(print)?;
    let mut session = init(world, 'a', protocol)?;
    // The first transaction creates the files.
    commit(world, &mut session, 0)?;
    let before = (world.commits, world.disk.count(Op::Sync));
    for number in 1..=COMMITS {
        commit(world, &mut session, number)?;
    }
    let (rounds, syncs) = (world.commits - before.0, world.disk.count(Op::Sync) - before.1);
    if [rounds, syncs] != [ROUNDS_PER_COMMIT * COMMITS as u64; 2] {
        return broken(format!(
            "T-COST {COMMITS} commits of {protocol:?} took {rounds} rounds and {syncs} syncs"
        ));
    }
    // The last markers.
    world.tick(1)?;
    for partition in DATA {
        let lso = call(world, requests::latest_offset(partition))?.topics[0].partitions[0].offset;
        if lso != 2 * i64::from(COMMITS + 1) {
            return broken(format!("T-COST {partition}: the LSO is {lso} after the fourth round"));
        }
    }
    // An open transaction must not make plain records more expensive.
    write(world, session, COMMITS + 1)?;
    for (partition, expected) in [(PAGE_CACHE, 0), (FSYNC, 1)] {
        let before = world.disk.count(Op::Sync);
        call(world, requests::produce(partition, BuilderOptions::default(), &[Record::default()]))?;
        world.tick(1)?;
        let syncs = world.disk.count(Op::Sync) - before;
        if syncs != expected {
            return broken(format!("T-COST {partition}: a plain record took {syncs} syncs"));
        }
    }
    Ok(())
}

/// Never retries: the broker must hold a request that arrives before the previous markers.
fn commit(world: &mut World, session: &mut Session, number: i32) -> Step {
    write(world, *session, number)?;
    let response = call(world, session.end(true))?;
    if response.error_code != 0 {
        return broken(format!("T-COST a commit failed: {response:?}"));
    }
    if session.protocol == Protocol::V2 {
        session.epoch = response.producer_epoch;
    }
    Ok(())
}

/// Writes a record to each partition and commits an offset, on parallel connections.
fn write(world: &mut World, session: Session, number: i32) -> Step {
    let mut sequence = 0;
    if session.protocol == Protocol::V1 {
        sequence = number;
        call_all(world, &DATA.map(|p| session.add_partition(p)), session.add_offsets())?;
    }
    let batches = DATA.map(|p| session.produce(p, sequence, &[Record::default()]));
    call_all(world, &batches, session.commit_offset(number.into()))
}

fn call<R: Request>(world: &mut World, (version, request): (i16, R)) -> Step<R::Response> {
    world.call(version, &request)
}

/// All responses must arrive in the same round.
fn call_all<A: Request, B: Request>(world: &mut World, first: &[(i16, A)], last: (i16, B)) -> Step {
    for (connection, (version, request)) in first.iter().enumerate() {
        world.send(connection, *version, request)?;
    }
    call(world, last)?;
    if world.answers().len() == first.len() {
        Ok(())
    } else {
        broken("T-COST the records and offsets of a transaction did not share a round")
    }
}
