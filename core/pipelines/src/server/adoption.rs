//! The option `application`: a new query continues one that `wellhead sql` ran in its own process,
//! up to release 0.5. The cluster has the offsets, state and output of such a query, but neither
//! its statement nor its plan.
//!
//! The query takes the application's id, so nothing is copied. Its owner gets no implicit access to
//! that group and its topics, as it does to those of other queries, and needs ACLs instead.

use super::drops::topic_id;
use super::node::{Node, REQUEST_TIMEOUT};
use super::session::Session;
use crate::catalog::{Adoption, Object};
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_streams::run::admin::Applications;
use wellhead_streams_plan::Checked;

const PREFIX: &str = "wellhead-sql-";

/// What the option means for a new or replaced query. It takes effect only once, so a script may
/// keep it or omit it afterwards.
pub fn parse(
    session: &Session<'_>,
    object: &Object,
    option: Option<String>,
) -> Result<Option<Adoption>> {
    let name = &object.name;
    if let Some(old) = session.catalog.get(object.id) {
        let kept = old.job.as_ref().and_then(|job| job.adoption.clone());
        return match option.filter(|id| kept.as_ref().is_none_or(|a| a.application != *id)) {
            None => Ok(kept),
            Some(id) => Err(Error::invalid_arg(format!(
                "{name} cannot adopt {id}, because it exists and has its own offsets: remove the \
                 option application, or drop {name} first"
            ))),
        };
    }

    let Some(application) = option else { return Ok(None) };
    let is_hex = |digits: &str| digits.len() >= 16 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    if !application.strip_prefix(PREFIX).is_some_and(is_hex) {
        return Err(Error::sql(
            SqlState::InvalidParameterValue,
            format!(
                "the option application is '{application}', but must be an id such as \
             '{PREFIX}0123456789abcdef': `wellhead group list` shows them"
            ),
        ));
    }
    Ok(Some(Adoption { application, by: object.id }))
}

/// Fails unless the owner may use the group and the topics that its query has adopted.
pub fn check_rights(node: &Node, object: &Object) -> Result<()> {
    let Some(application) = object.adopted() else { return Ok(()) };
    authorize(node, &object.owner, application, Operation::Read)?;
    authorize(node, &object.owner, application, Operation::Write)
}

fn authorize(node: &Node, user: &Identity, application: &str, operation: Operation) -> Result<()> {
    // A group has no such ACL.
    if operation != Operation::Write {
        node.host.authorize(user, operation, Kind::Group, application)?;
    }
    let topics = node.host.topics_with_prefix(&format!("{application}-"));
    topics.iter().try_for_each(|topic| node.host.authorize(user, operation, Kind::Topic, topic))
}

/// An application that a new query is about to adopt.
pub struct Candidate<'a> {
    session: &'a Session<'a>,
    name: String,
    application: String,
    applications: Applications,
    /// The topics in which it has offsets.
    inputs: Vec<String>,
    _access: wellhead_broker::extension::ClientAccess,
}

impl<'a> Candidate<'a> {
    /// Fails unless the application exists, is stopped, and is free for the caller to take.
    pub fn open(session: &'a Session<'a>, object: &Object, id: &str) -> Result<Candidate<'a>> {
        let Session { node, caller, catalog, .. } = session;
        let name = &object.name;
        // DROP deletes them with the node's rights.
        for operation in [Operation::Read, Operation::Write, Operation::Delete] {
            authorize(node, caller, id, operation)?;
        }
        if let Some(other) = catalog.all().find(|other| other.adopted() == Some(id)) {
            let other = if session.is_visible(other) { &other.name } else { "of another user" };
            return Err(refusal(name, id, &format!("the query {other} has adopted it")));
        }

        let access = node.host.client_access(caller, &object.id.application())?;
        let applications = Applications::new(&access.properties(), REQUEST_TIMEOUT)?;
        let found = applications.describe(id).map_err(|e| match e.code {
            Code::GROUP_ID_NOT_FOUND => {
                let why = "it does not exist. Choose one that `wellhead group list` shows, or \
                           remove the option application to start from the beginning";
                refusal(name, id, why)
            }
            _ => e,
        })?;
        if found.members > 0 {
            let why = "it is running. Stop its process, and wait until its session has expired";
            return Err(refusal(name, id, why));
        }

        Ok(Candidate {
            session,
            name: name.clone(),
            application: id.to_owned(),
            applications,
            inputs: found.inputs.into_iter().map(|input| input.topic).collect(),
            _access: access,
        })
    }

    /// Whether this plan needs no rebuild.
    pub fn continues_in(&self, plan: &Checked) -> Result<bool> {
        Ok(self.applications.rebuild_reason(&self.application, plan)?.is_none())
    }

    /// Fails if the statement is not the application's, or if it would lose its results so far.
    /// Returns a warning if the state is rebuilt.
    pub fn check(&self, plan: &Checked, output: &str) -> Result<Option<String>> {
        let Candidate { name, application, applications, .. } = self;
        let refused = |why: String| Err(refusal(name, application, &why));
        let describe = format!("`wellhead streams describe {application}`");

        let is_read = |topic: &&String| plan.sources().any(|(_, source)| source.topic == **topic);
        if let Some(topic) = self.inputs.iter().find(|topic| !is_read(topic)) {
            return refused(format!(
                "it reads {topic}, but the statement does not: see {describe}"
            ));
        }
        let is_output = match topic_id(self.session, output)? {
            Some(id) => applications.may_have_written(application, output, &id)?,
            None => false,
        };
        if !is_output {
            return refused(format!("it has not written the topic {output}: see {describe}"));
        }

        let Some(reason) = applications.rebuild_reason(application, plan)? else { return Ok(None) };
        match applications.lost_input(application, plan, "", false)? {
            None => Ok(Some(format!("{name} is rebuilt from its input, because {reason}"))),
            Some(lost) => refused(format!(
                "{reason}, and it cannot be rebuilt, because {lost}. Change the statement until \
                 EXPLAIN shows the stores of {describe}"
            )),
        }
    }
}

fn refusal(name: &str, application: &str, why: &str) -> Error {
    Error::invalid_arg(format!("{name} cannot adopt {application}: {why}"))
}
