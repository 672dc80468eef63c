//! What statements do at a prompt.
//!
//! Owns: the names that statements gave, and the topics that they stand for. Queries that run are `queries`', what a SELECT gives is
//! `answer`'s, rows by hand are `insert`'s.

use super::answer::Lazy;
use super::queries::{PREFIX, Running};
use super::{Signals, print};
use crate::connect::Cluster;
use crate::fail::{Done, Failure, Result};
use crate::tell::say;
use std::path::PathBuf;
use wellhead::admin::NewTopic;
use wellhead::streams::plan::{Plan, SourceKind};
use wellhead::streams::run::{Former, State, settings_of};
use wellhead::streams::sql::{self, Answer, Catalog, Show, Statement};
use wellhead::{Admin, Code, Error};
use wellhead_base::props::nearest;

pub struct Session {
    pub(super) cluster: Cluster,
    pub(super) admin: Admin,
    pub(super) catalog: Catalog,
    pub(super) queries: Vec<Running>,
    pub(super) json: bool,
    /// Nothing is said of what was done, as nobody looks.
    pub quiet: bool,
    pub(super) signals: Signals,
    pub(super) engine: Lazy,
    pub(super) state_dir: Option<PathBuf>,
    /// A broker answered: before that it is asked with each statement that needs one, and a client does not wait for it.
    reached: bool,
}

impl Session {
    pub fn new(cluster: Cluster, json: bool, signals: Signals, state_dir: Option<PathBuf>) -> Result<Session> {
        let admin = Admin::new(cluster.properties(&[]))?;
        Ok(Session {
            cluster,
            admin,
            catalog: Catalog::new(),
            queries: Vec::new(),
            json,
            quiet: false,
            signals,
            engine: Lazy::default(),
            state_dir,
            reached: false,
        })
    }
    /// Fails at once where no broker is.
    pub fn reach(&mut self) -> Done {
        if !self.reached {
            self.cluster.reach()?;
            self.reached = true;
        }
        Ok(())
    }
    pub fn bootstrap(&self) -> &str {
        &self.cluster.bootstrap
    }
    pub fn names(&self) -> Vec<String> {
        self.catalog.entries().map(|e| e.name.clone()).chain(self.queries.iter().map(|q| q.id.clone())).collect()
    }
    pub fn queries(&self) -> usize {
        self.queries.len()
    }
    pub fn asked_to_end(&self) -> bool {
        self.signals.asked_to_end()
    }
    pub(super) fn say(&self, line: &str) {
        if !self.quiet {
            say(line);
        }
    }

    /// Runs all statements of a text, which is read whole before the first is run. The first that fails ends it.
    pub fn script(&mut self, text: &str) -> Done {
        let interrupts = self.signals.interrupts();
        for (statement, place) in sql::parse_script(text)? {
            if self.signals.interrupts() != interrupts || self.signals.asked_to_end() {
                break;
            }
            self.run(&statement).map_err(|e| match e {
                Mistake::Sql(e) => Failure::new(place.of(&e).message()),
                Mistake::Other(f) => f,
            })?;
        }
        Ok(())
    }

    fn run(&mut self, s: &Statement) -> std::result::Result<(), Mistake> {
        if !matches!(s, Statement::Ask(q) if q.topics(&self.catalog).is_empty()) {
            self.reach()?;
        }
        match s {
            Statement::Create { name, .. } => self.create(s, name),
            Statement::CreateAs { name, .. } => {
                if self.catalog.contains(name) {
                    // IF NOT EXISTS, or a mistake.
                    let Answer::Done(line) = self.catalog.execute(&mut Plan::default(), s)? else { return Ok(()) };
                    self.say(&line);
                    return Ok(());
                }
                self.begin(s, Former::Refused)
            }
            Statement::Replace(new) => match &**new {
                Statement::CreateAs { name, .. } => self.begin_anew(new, name),
                Statement::Create { name, .. } => self.create(s, name),
                other => self.run(other),
            },
            Statement::Insert { .. } => self.begin(s, Former::Joined),
            Statement::Values { into, columns, rows } => self.values(into, columns.as_deref(), rows),
            Statement::Select(q) => self.select(q),
            Statement::Ask(q) => self.ask(q),
            Statement::Explain(_) => {
                let Answer::Text(text) = self.catalog.clone().execute(&mut Plan::default(), s)? else { return Ok(()) };
                let mut out = crate::output::Out::stdout(self.json);
                if self.json {
                    out.value(&serde_json::json!({ "plan": text }))?;
                } else {
                    out.line(text.trim_end())?;
                }
                Ok(out.flush()?)
            }
            Statement::Show(Show::Topics) => {
                let mut topics = self.admin.metadata(None, self.cluster.timeout).map_err(|e| self.cluster.failure(&e))?.topics;
                // What the queries of sessions keep is theirs.
                topics.retain(|t| !t.internal && !t.name.starts_with(PREFIX));
                topics.sort_by(|a, b| a.name.cmp(&b.name));
                let rows: Vec<Vec<String>> = topics.iter().map(|t| vec![t.name.to_string(), t.partitions.len().to_string()]).collect();
                Ok(print::list(self.json, &["TOPIC", "PARTITIONS"], &rows)?)
            }
            Statement::Show(Show::Queries) => {
                let state = |q: &Running| match q.app.state() {
                    State::Starting => "starting".to_owned(),
                    State::Restoring => "restoring".to_owned(),
                    State::Running => "running".to_owned(),
                    State::Stopped => "stopped".to_owned(),
                    State::Failed(e) => format!("failed: {}", e.message()),
                };
                let left_out = |q: &Running| q.left_out().to_string().replace('\n', "; ");
                let rows: Vec<Vec<String>> = self.queries.iter().map(|q| vec![q.id.clone(), state(q), q.text.clone(), left_out(q)]).collect();
                Ok(print::list(self.json, &["QUERY", "STATE", "STATEMENT", "LEFT_OUT"], &rows)?)
            }
            Statement::Show(_) | Statement::Describe(_) => {
                let Answer::Rows(rows) = self.catalog.execute(&mut Plan::default(), s)? else { return Ok(()) };
                if rows.is_empty() {
                    self.say(&self.nothing(s));
                }
                let rows: Vec<Vec<String>> = rows.into_iter().map(|(a, b)| vec![a, b]).collect();
                let head = if matches!(s, Statement::Describe(_)) { ["COLUMN", "TYPE"] } else { ["NAME", "WHAT"] };
                Ok(print::list(self.json, &head, &rows)?)
            }
            Statement::Terminate(id) => {
                let at = self.query(id)?;
                self.end(at)?;
                self.say(&format!("{id} is ended"));
                Ok(())
            }
            Statement::Drop { name, kind, if_exists, delete_topic } => self.remove(name, *kind, *if_exists, *delete_topic),
        }
    }

    /// What is said where SHOW lists nothing: a topic is no table before a statement says what it holds.
    fn nothing(&self, s: &Statement) -> String {
        let (none, others, word) = match s {
            Statement::Show(Show::Tables) => ("tables", "streams", "SHOW STREAMS"),
            _ => ("streams", "tables", "SHOW TABLES"),
        };
        let there = self.catalog.entries().count();
        match there {
            0 => format!("There are no {none} yet: CREATE STREAM or TABLE says what a topic holds, and SHOW TOPICS lists the topics."),
            n => format!("There are no {none}, and {n} {others}: {word} lists them."),
        }
    }

    /// A stream or table over a topic, which must be there or is made where it is said with how many partitions.
    fn create(&mut self, s: &Statement, name: &str) -> std::result::Result<(), Mistake> {
        let replaces = matches!(s, Statement::Replace(_)) && self.catalog.contains(name);
        let new = replaces || !self.catalog.contains(name);
        let before = replaces.then(|| self.catalog.clone());
        let Answer::Done(line) = self.catalog.execute(&mut Plan::default(), s)? else { return Ok(()) };
        if new && let Err(e) = self.topic_of(name) {
            match before {
                Some(catalog) => self.catalog = catalog,
                None => self.catalog.forget(name),
            }
            return Err(e);
        }
        self.say(&line);
        Ok(())
    }
    fn topic_of(&self, name: &str) -> std::result::Result<(), Mistake> {
        let (entry, _, _) = self.catalog.find(name)?;
        let sink = entry.sink.as_ref().expect("what a topic holds can be written");
        if self.partitions(&sink.topic)?.is_some() {
            return Ok(());
        }
        let Some(partitions) = sink.partitions else {
            let topics = self.admin.metadata(None, self.cluster.timeout).map_err(|e| self.cluster.failure(&e))?.topics;
            let near = nearest(topics.iter().map(|t| &*t.name), &sink.topic).map_or(":".to_owned(), |n| format!("; did you mean '{n}'?"));
            let of = if sink.topic == name { String::new() } else { format!(" of {name}") };
            return Err(Error::invalid_arg(format!("the topic {}{of} is not there{near} WITH (partitions = 1) makes it", sink.topic)).into());
        };
        let table = entry.source.as_ref().is_some_and(|s| s.kind != SourceKind::Stream);
        Ok(self.make_topic(&sink.topic, partitions, settings_of(table))?)
    }
    /// How many a topic has; None: there is no such topic.
    pub(super) fn partitions(&self, topic: &str) -> std::result::Result<Option<i32>, Mistake> {
        let found = self.admin.metadata(Some(topic), self.cluster.timeout).map_err(|e| self.cluster.topic_failure(&self.admin, topic, &e))?;
        let there = found.topics.iter().find(|t| *t.name == *topic && (t.error.is_none() || !t.partitions.is_empty()));
        Ok(there.map(|t| t.partitions.len() as i32))
    }
    fn make_topic(&self, name: &str, partitions: i32, configs: Vec<(String, String)>) -> Done {
        let new = NewTopic { name: name.to_owned(), partitions, replication: -1, configs, ..NewTopic::default() };
        for (_, outcome) in self.admin.create_topics(&[new], self.cluster.timeout, false).map_err(|e| self.cluster.failure(&e))? {
            match outcome {
                Err(e) if e.code != Code::TOPIC_ALREADY_EXISTS => return Err(self.cluster.topic_failure(&self.admin, name, &e)),
                _ => {}
            }
        }
        Ok(())
    }
}

/// What a statement ended by: something that was written, which has a place, or something that happened.
pub(super) enum Mistake {
    Sql(Error),
    Other(Failure),
}
impl From<Error> for Mistake {
    fn from(e: Error) -> Mistake {
        if e.code == Code::INVALID_ARG { Mistake::Sql(e) } else { Mistake::Other(e.into()) }
    }
}
impl From<Failure> for Mistake {
    fn from(f: Failure) -> Mistake {
        Mistake::Other(f)
    }
}

/// The help text names what the parser takes.
#[cfg(test)]
mod tests {
    use super::super::prompt;
    use super::*;

    #[test]
    fn the_help_names_statements_that_there_are() {
        for text in [
            "SHOW TOPICS",
            "SHOW QUERIES",
            "DESCRIBE name",
            "TERMINATE query",
            "DROP STREAM name DELETE TOPIC",
            "INSERT INTO name VALUES (1)",
            "EXPLAIN SELECT x FROM name",
        ] {
            sql::parse_one(text).unwrap_or_else(|e| panic!("{text}: {}", e.message()));
            let word = text.split(' ').next().unwrap();
            assert!(prompt::HELP.contains(word), "{word}");
        }
    }
}
