//! What is recorded about a query, to recognize it in a later session.

use super::plan_topics::{sink, sources};
use crate::LOCAL_PREFIX as PREFIX;
use std::collections::BTreeMap;
use std::hash::Hasher;
use wellhead_base::fnv::{self, Fnv};
use wellhead_base::{Error, Result};
use wellhead_sql::syntax::Statement;
use wellhead_streams::sql::Catalog;
use wellhead_streams_sql::{execute, reads, recorded};

/// Hashes, because all users of a cluster share the topic that stores them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint {
    pub plan: u64,
    /// The target and the sources. A recreated topic makes another route.
    pub route: u64,
    /// The statement, and the views and computed columns that it reads.
    pub statement: u64,
    /// The CREATE statements of what it reads.
    pub declarations: u64,
    /// The text of an INSERT, without regard to which side of a join key it names.
    pub selection: u64,
}

impl Fingerprint {
    /// `topic_ids` and `declared` are by name.
    pub fn new(
        catalog: &Catalog,
        statement: &Statement,
        topic_ids: &BTreeMap<String, String>,
        declared: &BTreeMap<String, String>,
    ) -> Result<Fingerprint> {
        let plan = execute(&mut catalog.without_inherited_grace(), statement)?.plan;
        let topic = |name: &String| format!("{name} {}", topic_ids.get(name).map_or("", |id| id));
        let (target, selection) = match statement {
            Statement::Insert { query, .. } => (topic(&sink(&plan)), Some(query)),
            // It creates its topic, and starts over by itself if that was deleted.
            Statement::CreateAs { .. } => (sink(&plan), None),
            _ => return Err(Error::invalid_arg("the statement starts no query")),
        };
        let reads = reads(catalog, statement);
        let views = reads.iter().filter_map(|n| Some(catalog.definition_of(n)?.text.to_owned()));
        let selection = selection.map(recorded::with_merged_join_keys);
        Ok(Fingerprint {
            plan: plan_hash(&plan.json_for_naming()),
            route: hash(&mut sources(&plan).iter().map(topic).chain([target])),
            statement: hash(&mut views.clone().chain([recorded::text(statement)])),
            declarations: hash(&mut reads.iter().filter_map(|name| declared.get(name).cloned())),
            selection: hash(
                &mut selection.map(|text| views.clone().chain([text])).into_iter().flatten(),
            ),
        })
    }

    /// The id of a new query. Releases up to 0.3.0 know a query by this id alone.
    pub fn application(&self) -> String {
        format!("{PREFIX}{:016x}", self.plan)
    }

    pub fn is_same_query(&self, other: &Fingerprint) -> bool {
        self.plan == other.plan || (self.route, self.statement) == (other.route, other.statement)
    }

    pub fn encode(&self) -> String {
        let hashes = [self.plan, self.route, self.statement, self.declarations, self.selection];
        hashes.map(|hash| format!("{hash:016x}")).join(" ")
    }

    /// Later releases may append fields.
    pub fn decode(text: &str) -> Option<Fingerprint> {
        let mut words = text.split(' ');
        let mut next = || u64::from_str_radix(words.next()?, 16).ok();
        Some(Fingerprint {
            plan: next()?,
            route: next()?,
            statement: next()?,
            declarations: next()?,
            selection: next()?,
        })
    }
}

fn hash(parts: &mut dyn Iterator<Item = String>) -> u64 {
    fnv::hash(&[parts.collect::<Vec<_>>().join("\n").as_bytes()])
}

/// This hash names the query's group, so it must not change between releases.
fn plan_hash(plan: &str) -> u64 {
    let mut hash = Fnv::default();
    // A registry is the same at each of its addresses.
    let mut rest = plan;
    while let Some((before, address)) = rest.split_once(r#"{"registry":""#)
        && let Some((_, after)) = address.split_once(r#"","subject":"#)
    {
        hash.write(before.as_bytes());
        rest = after;
    }
    hash.write(rest.as_bytes());
    hash.finish()
}
