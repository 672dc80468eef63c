//! The queries of a session: each is a program of its own between topics.
//!
//! Owns: how a CREATE ... AS or an INSERT INTO ... SELECT begins and ends, and what goes with it when it is dropped or replaced. What it
//! makes is read from its topic, as by anybody else.

use super::session::{Mistake, Session};
use crate::fail::{Done, Failure};
use crate::tell::say;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead::streams::ops::Functions;
use wellhead::streams::plan::{NodeOp, Plan};
use wellhead::streams::run::{App, Config, Former, State, Told};
use wellhead::streams::sql::{Answer, Kind, Statement};
use wellhead::{Code, Error};
use wellhead_base::props::nearest;

/// How the groups and internal topics of queries begin.
pub(super) const PREFIX: &str = "wellhead-sql-";

type Outcome<T = ()> = Result<T, Mistake>;

pub(super) struct Running {
    pub id: String,
    pub text: String,
    /// The stream or table that it made; None for INSERT.
    made: Option<String>,
    into: String,
    reads: BTreeSet<String>,
    pub app: App,
    /// Its failure was told.
    told: bool,
    /// The rows that are in none of its answers, as far as they were told.
    left_out: Told,
}
impl Running {
    /// What its rows came to that are in no answer. Nothing where it does not run.
    pub fn left_out(&self) -> Told {
        let wait = Duration::from_secs(1);
        if self.app.state() == State::Running { self.app.told(wait).unwrap_or_default() } else { self.left_out.clone() }
    }
    /// Says so: whatever is new, at the end with the last counts.
    fn tell(&mut self, ends: bool) {
        let now = self.left_out();
        for e in now.entries().iter().filter(|e| if ends { !self.left_out.entries().contains(e) } else { !self.left_out.has(e) }) {
            say(format_args!("{}: {e}", self.id));
        }
        self.left_out = now;
    }
}

/// What a plan reads and fills.
pub(super) fn sources(plan: &Plan) -> BTreeSet<String> {
    plan.nodes.iter().filter_map(|n| if let NodeOp::Source(s) = &n.op { Some(s.topic.clone()) } else { None }).collect()
}
fn sink(plan: &Plan) -> String {
    let sink = plan.nodes.iter().rev().find_map(|n| if let NodeOp::Sink(s) = &n.op { Some(s.topic.clone()) } else { None });
    sink.expect("a query that runs writes to a topic")
}

impl Session {
    /// A query that runs for as long as the session.
    pub(super) fn begin(&mut self, s: &Statement, former: Former) -> Outcome {
        let text = s.to_string();
        if let Some(q) = self.queries.iter().find(|q| q.text == text) {
            return Err(Error::invalid_arg(format!("{} does that already", q.id)).into());
        }
        let made = match s {
            Statement::CreateAs { name, .. } => Some(name.as_str()),
            _ => None,
        };
        let mut plan = Plan::default();
        let mut next = self.catalog.clone();
        next.execute(&mut plan, s)?;
        let into = sink(&plan);
        // The same statement over the same topics is the same program, with its state and its place in them.
        let mut config = Config::new(format!("{PREFIX}{:016x}", hash(&plan.to_json())), "");
        config.client = self.cluster.properties(&[]);
        config.state_dir.clone_from(&self.state_dir);
        // Rows are to be seen soon, and nobody waits for them in masses here.
        config.commit_interval_ms = 200;
        config.former = former;
        let app = App::start(&plan, Functions::default(), config)?;
        if let Err(e) = app.wait_running(self.cluster.timeout) {
            let _ = app.stop(self.cluster.timeout);
            if e.code == Code::TOPIC_ALREADY_EXISTS {
                let ways = "CREATE OR REPLACE ... begins anew without them, WITH (topic = '...') takes another topic.";
                return Err(Failure::new(e.message()).hint(ways).into());
            }
            return Err(Mistake::Other(self.cluster.failure(&e)));
        }
        let word = if made.is_some() { "made" } else { "insert" };
        let base = format!("{word}_{into}").replace(['.', '-'], "_");
        // One more than there are queries is enough to have one free.
        let id = (1..=self.queries.len() + 1).map(|n| format!("{base}_{n}")).find(|id| !self.queries.iter().any(|q| q.id == *id));
        let id = id.unwrap_or(base);
        next.detach();
        self.catalog = next;
        let what = made.map_or_else(|| format!("rows go into {into}"), |m| format!("{m} is made"));
        self.say(&format!("{what}, by the query {id}"));
        let made = made.map(str::to_owned);
        self.queries.push(Running { id, text, made, into, reads: sources(&plan), app, told: false, left_out: Told::default() });
        Ok(())
    }

    /// CREATE OR REPLACE ... AS: the rows and the state of the former query go, and it begins anew.
    pub(super) fn begin_anew(&mut self, s: &Statement, name: &str) -> Outcome {
        // A statement that is wrong replaces nothing.
        let mut plan = Plan::default();
        self.catalog.clone().execute(&mut plan, &Statement::Replace(Box::new(s.clone())))?;
        self.end_made(name, &sink(&plan))?;
        self.catalog.forget(name);
        self.begin(s, Former::Replaced)
    }

    /// Ends the queries that made a stream or table; an error where others use its topic.
    fn end_made(&mut self, name: &str, topic: &str) -> Outcome {
        let of_it = |q: &Running| q.made.as_deref() == Some(name);
        if let Some(q) = self.queries.iter().find(|q| !of_it(q) && (q.into == topic || q.reads.contains(topic))) {
            return Err(Error::invalid_arg(format!("{} reads or fills {name}: TERMINATE {} first", q.id, q.id)).into());
        }
        while let Some(at) = self.queries.iter().position(of_it) {
            self.end(at)?;
        }
        Ok(())
    }

    /// Waits until the session's queries that feed these topics have worked on everything that was there.
    pub(super) fn settle(&self, reads: &BTreeSet<String>) -> Done {
        let mut wanted = reads.clone();
        let mut feeding: Vec<&Running> = Vec::new();
        // One feeds another only where it was begun first.
        for q in self.queries.iter().rev().filter(|q| q.app.state() == State::Running) {
            if wanted.contains(&q.into) {
                wanted.extend(q.reads.iter().cloned());
                feeding.push(q);
            }
        }
        for q in feeding.into_iter().rev() {
            q.app.catch_up(self.cluster.timeout).map_err(|e| Failure::new(format!("{}: {}", q.id, e.message())))?;
        }
        Ok(())
    }
    /// The same for every query.
    pub fn catch_up(&self) -> Done {
        for q in &self.queries {
            q.app.catch_up(self.cluster.timeout).map_err(|e| Failure::new(format!("{}: {}", q.id, e.message())))?;
        }
        Ok(())
    }

    pub(super) fn query(&self, id: &str) -> Outcome<usize> {
        self.queries.iter().position(|q| q.id == id).ok_or_else(|| {
            let near = nearest(self.queries.iter().map(|q| q.id.as_str()), id).map(|n| format!("; did you mean {n}?")).unwrap_or_default();
            Error::invalid_arg(format!("there is no query {id}{near}")).into()
        })
    }
    pub(super) fn end(&mut self, at: usize) -> Done {
        let mut q = self.queries.remove(at);
        q.tell(true);
        match q.app.stop(self.cluster.timeout) {
            Err(e) if !q.told => Err(Failure::new(format!("{} had failed: {}", q.id, e.message()))),
            _ => Ok(()),
        }
    }
    /// DROP.
    pub(super) fn remove(&mut self, name: &str, kind: Kind, if_exists: bool, delete_topic: bool) -> Outcome {
        let mut next = self.catalog.clone();
        let entry = next.find(name).ok().map(|(e, _, _)| e.clone());
        let drop = Statement::Drop { kind, name: name.to_owned(), if_exists, delete_topic: false };
        let Answer::Done(line) = next.execute(&mut Plan::default(), &drop)? else { return Ok(()) };
        if let Some(e) = &entry {
            let topic = e.sink.as_ref().map(|s| s.topic.clone()).unwrap_or_default();
            self.end_made(&e.name, &topic)?;
            if delete_topic && !topic.is_empty() {
                for (_, outcome) in self.admin.delete_topics(&[&topic], self.cluster.timeout).map_err(|e| self.cluster.failure(&e))? {
                    outcome.map_err(|e| self.cluster.topic_failure(&self.admin, &topic, &e))?;
                }
            }
        }
        self.catalog = next;
        self.say(&line);
        Ok(())
    }

    /// The first query that failed.
    pub fn failed(&mut self) -> Done {
        for q in &mut self.queries {
            if let (State::Failed(e), false) = (q.app.state(), q.told) {
                q.told = true;
                return Err(Failure::new(format!("The query {} failed: {}", q.id, e.message())));
            }
        }
        Ok(())
    }
    /// What went wrong in the queries since it was last told.
    pub fn tell_failed(&mut self) {
        self.queries.iter_mut().for_each(|q| q.tell(false));
        while let Err(e) = self.failed() {
            say(e);
        }
    }
    /// Ends all queries, the last first. They commit, so that the same statements go on there.
    pub fn stop(&mut self) -> Done {
        let mut outcome = Ok(());
        while !self.queries.is_empty() {
            outcome = outcome.and(self.end(self.queries.len() - 1));
        }
        outcome
    }
}

/// FNV-1a: the name of a program's group outlives versions of this one.
fn hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |h, b| (h ^ u64::from(b)).wrapping_mul(0x0100_0000_01b3))
}
