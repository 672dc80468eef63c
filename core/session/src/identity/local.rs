//! Decides which streams application a statement continues.
//!
//! A query is identified by its statement, its target and its sources, so it keeps its offsets when
//! a new release or a new schema changes its plan. A compacted topic maps each application id to
//! its query's [`Fingerprint`]. `wellhead sql --help` has the rules.

use super::fingerprint::Fingerprint;
use super::plan_topics::sink;
use crate::topics::Topics;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams::run::ExistingOutput;
use wellhead_streams::run::admin::{Applications, Description};
use wellhead_streams::sql::Catalog;
use wellhead_streams_sql::{execute, recorded};

/// What a session knows about the identities of its queries.
#[derive(Default)]
pub struct SessionIdentities {
    /// The values of `--resume`.
    pub resume: Vec<String>,
    /// The CREATE statement of each name.
    pub declared: BTreeMap<String, String>,
    /// The applications that it has started, including those that have ended.
    pub started: BTreeSet<String>,
}

/// A statement that starts a query.
#[derive(Clone, Copy)]
pub struct QueryRequest<'a> {
    pub statement: &'a Statement,
    pub existing_output: ExistingOutput,
    /// The rest of its script.
    pub following: &'a [Parsed],
}

pub struct Identity {
    pub application: String,
    /// As the application reads it.
    pub statement: Statement,
    fingerprint: Fingerprint,
}

/// What a statement with an unknown plan follows.
pub enum Predecessor {
    None,
    /// It continues this application.
    Continued(String),
    /// It is new, although these applications may also have written to its target.
    Unrelated {
        target: String,
        applications: Vec<String>,
    },
    /// It would repeat the rows of one of these, and must not start until the user has chosen.
    Ambiguous {
        target: String,
        applications: Vec<String>,
    },
}

/// How a statement relates to what its application has run.
#[derive(Clone, Copy, PartialEq)]
pub enum Continuity {
    NewQuery,
    SamePlan,
    NewPlan,
}

/// An application that may have run an earlier form of a statement.
pub(crate) struct Candidate {
    pub application: String,
    /// It continues without `--resume`, if it is the only candidate.
    pub is_likely: bool,
    /// As a new query, the statement would probably write this application's rows again.
    pub conflicts: bool,
}

/// The cluster's queries and topics at the start of one query.
pub struct Resolver<'a> {
    pub(crate) cluster: Topics,
    session: &'a SessionIdentities,
    /// False if ACLs deny access to them.
    has_records: bool,
    /// By application id.
    pub(crate) records: BTreeMap<String, Fingerprint>,
    pub(crate) topic_ids: BTreeMap<String, String>,
}

impl<'a> Resolver<'a> {
    /// `stored` has the entries of the topic, unless ACLs deny access. `topic_ids` is by name.
    pub fn new(
        cluster: Topics,
        session: &'a SessionIdentities,
        stored: Option<&BTreeMap<String, String>>,
        topic_ids: BTreeMap<String, String>,
    ) -> Resolver<'a> {
        // The query of an unreadable record is found like one of an earlier release.
        let decode =
            |(id, text): (&String, &String)| Some((id.clone(), Fingerprint::decode(text)?));
        let records = stored.into_iter().flatten().filter_map(decode).collect();
        Resolver { cluster, session, has_records: stored.is_some(), records, topic_ids }
    }

    pub fn resolve(
        &self,
        catalog: &Catalog,
        request: QueryRequest<'_>,
    ) -> Result<(Identity, Predecessor)> {
        let mut readings = self.readings(catalog, request.statement)?;
        for (i, Identity { application, fingerprint, .. }) in readings.iter().enumerate() {
            if let Some((id, _)) = self.records.iter().find(|(_, f)| f.plan == fingerprint.plan) {
                let identity = Identity { application: id.clone(), ..readings.swap_remove(i) };
                return Ok((identity, Predecessor::None));
            }
            if !self.records.contains_key(application) && self.describe(application)?.is_some() {
                return Ok((readings.swap_remove(i), Predecessor::None));
            }
        }

        let is_recorded =
            |r: &Identity| self.records.values().any(|f| f.is_same_query(&r.fingerprint));
        let mut identity = readings.swap_remove(readings.iter().position(is_recorded).unwrap_or(0));
        let predecessor = self.predecessor(catalog, request, &identity.fingerprint)?;
        if let Predecessor::Continued(application) = &predecessor {
            return Ok((Identity { application: application.clone(), ..identity }, predecessor));
        }
        // Another query may have begun with this plan.
        while self.records.contains_key(&identity.application) {
            identity.application.push('0');
        }
        Ok((identity, predecessor))
    }

    pub fn continuity(&self, identity: &Identity) -> Result<Continuity> {
        let Identity { application, fingerprint, .. } = identity;
        let recorded = self.records.get(application).map(Fingerprint::application);
        Ok(if recorded.is_none() && self.describe(application)?.is_none() {
            Continuity::NewQuery
        } else if *recorded.as_ref().unwrap_or(application) == fingerprint.application() {
            Continuity::SamePlan
        } else {
            Continuity::NewPlan
        })
    }

    /// Whether a source topic was created again since the query last started.
    pub fn has_recreated_source(&self, identity: &Identity) -> bool {
        let recorded = self.records.get(&identity.application);
        recorded.is_some_and(|old| old.route != identity.fingerprint.route)
    }

    /// The statement as a new query, and then as release 0.2.0 read it, if that has other keys.
    fn readings(&self, catalog: &Catalog, statement: &Statement) -> Result<Vec<Identity>> {
        let read = |statement: Statement| {
            Fingerprint::new(catalog, &statement, &self.topic_ids, &self.session.declared)
                .map(|f| Identity { application: f.application(), statement, fingerprint: f })
        };
        let mut readings = vec![read(statement.clone())?];
        if let Some(released) = recorded::with_constant_groups(statement)
            && let Ok(mut reading) = read(released)
        {
            // Both readings have the same text.
            reading.fingerprint.statement = !reading.fingerprint.statement;
            readings.push(reading);
        }
        Ok(readings)
    }

    /// The application that a statement with an unknown plan continues.
    fn predecessor(
        &self,
        catalog: &Catalog,
        request: QueryRequest<'_>,
        new: &Fingerprint,
    ) -> Result<Predecessor> {
        let plan = execute(&mut catalog.clone(), request.statement)?.plan;
        let target = sink(&plan);
        if !self.has_records || !self.topic_ids.contains_key(&target) {
            return Ok(Predecessor::None);
        }
        let keeps_output =
            request.existing_output != ExistingOutput::Replaced && self.was_written(&target)?;
        let is_unchanged = |old: &Fingerprint| {
            old.is_same_query(new) && (keeps_output || old.declarations == new.declarations)
        };
        let unchanged = self.records.iter().find(|(_, old)| is_unchanged(old));
        if unchanged.is_some() || !keeps_output {
            return Ok(
                unchanged.map_or(Predecessor::None, |(id, _)| Predecessor::Continued(id.clone()))
            );
        }

        let creates = request.existing_output != ExistingOutput::Joined;
        let mut candidates = self.legacy_candidates(&plan, creates)?;
        let siblings = self.records.iter().filter(|(_, old)| old.route == new.route);
        candidates.extend(siblings.map(|(id, old)| Candidate {
            application: id.clone(),
            is_likely: false,
            conflicts: old.selection == new.selection,
        }));
        candidates.retain(|c| creates || !self.session.started.contains(&c.application));
        if !creates && !candidates.is_empty() {
            let claimed = self.claimed_by(catalog.clone(), request.following);
            candidates.retain(|c| !claimed.contains(&c.application));
        }
        Ok(self.choose(&candidates, target, creates))
    }

    /// Several INSERTs may share their topics, so only one that conflicts is rejected.
    fn choose(&self, candidates: &[Candidate], target: String, creates: bool) -> Predecessor {
        let applications: Vec<_> = candidates.iter().map(|c| c.application.clone()).collect();
        let resume = &self.session.resume;
        if let Some(chosen) = resume.iter().find(|id| applications.contains(id)) {
            return Predecessor::Continued(chosen.clone());
        }
        if candidates.is_empty() || (!creates && resume.iter().any(|id| id == "none")) {
            return Predecessor::None;
        }

        if resume.is_empty() {
            if let [Candidate { application, is_likely: true, .. }] = candidates {
                return Predecessor::Continued(application.clone());
            }
            if !candidates.iter().any(|candidate| candidate.conflicts) {
                return Predecessor::Unrelated { target, applications };
            }
        }
        Predecessor::Ambiguous { target, applications }
    }

    /// The applications that these statements will continue. Their errors appear when they run.
    fn claimed_by(&self, mut catalog: Catalog, statements: &[Parsed]) -> Vec<String> {
        let mut claimed = Vec::new();
        for Parsed { statement, .. } in statements {
            if let Statement::Insert { .. } = statement {
                for reading in self.readings(&catalog, statement).unwrap_or_default() {
                    let same =
                        self.records.iter().filter(|(_, f)| f.is_same_query(&reading.fingerprint));
                    claimed.extend(same.map(|(id, _)| id.clone()).chain([reading.application]));
                }
            } else if execute(&mut catalog, statement).is_ok() {
                catalog.detach();
            }
        }
        claimed
    }

    pub(crate) fn describe(&self, application: &str) -> Result<Option<Description>> {
        let applications = Applications::new(&self.cluster.properties, self.cluster.timeout)?;
        match applications.describe(application) {
            Err(e) if e.code == Code::GROUP_ID_NOT_FOUND || is_denied(&e) => Ok(None),
            found => found.map(Some),
        }
    }

    pub fn was_written(&self, topic: &str) -> Result<bool> {
        if !self.topic_ids.contains_key(topic) {
            return Ok(false);
        }
        let found = self.cluster.admin.metadata(Some(topic), self.cluster.timeout)?.topics;
        let partitions = found.iter().flat_map(|t| 0..t.partitions.len() as i32);
        let request: Vec<_> =
            partitions.map(|p| (TopicPartition::new(topic, p), OffsetSpec::Latest)).collect();
        let ends = self.cluster.admin.list_offsets(&request, false, self.cluster.timeout)?;
        ends.into_iter().try_fold(false, |any, (_, end)| Ok(any || end?.offset > 0))
    }

    /// The record of a query that has started, and tombstones for those that it supersedes. After a
    /// crash before they are written, the query is found as it was this time, or by its plan.
    pub fn changed_records(&self, identity: &Identity) -> Vec<(String, Option<String>)> {
        let Identity { application, statement, fingerprint: new } = identity;
        if self.records.get(application) == Some(new) {
            return Vec::new();
        }

        let mut changes = vec![(application.clone(), Some(new.encode()))];
        let creates = matches!(statement, Statement::CreateAs { .. });
        for (id, old) in self.records.iter().filter(|(id, _)| *id != application) {
            if old.is_same_query(new) || (creates && old.route == new.route) {
                changes.push((id.clone(), None));
            }
        }
        changes
    }
}

pub fn is_denied(e: &Error) -> bool {
    matches!(e.code, Code::TOPIC_AUTHORIZATION_FAILED | Code::GROUP_AUTHORIZATION_FAILED)
}
