//! Routing and parameters of the Confluent Schema Registry REST API. The broker serves HTTP;
//! `mutation` and `lookup` implement the operations.

use crate::budget::Budget;
use crate::error::{
    self, RegistryResult, bad_request, invalid_schema, no_such_method, no_such_path,
};
use crate::format::{AVRO, JSON, PROTOBUF};
use crate::json::{Json, ObjectBuilder};
use crate::lookup::requested_version;
use crate::model::{guid_text, read_guid};
use crate::mutation::{Decision, RegisterOptions};
use crate::protobuf::is_descriptor;
use crate::query::{Query, parse_target};
use crate::response::{self, RestResponse};
use crate::session::Session;
use crate::state::{State, StoredVersion};
use crate::subject::{self, ANY, DEFAULT};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The maximum number of schemas in a response.
const SCHEMAS_MAX: usize = 1_000;

/// An HTTP request.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub method: &'a str,
    /// The path and query, still percent-encoded.
    pub target: &'a str,
    pub body: &'a [u8],
}

/// A request with its target parsed.
struct RequestContext<'a> {
    state: &'a Session<'a>,
    method: &'a str,
    query: Query,
    body: &'a [u8],
    /// The context of `/contexts/NAME/...`, as a prefix.
    scope: String,
}

impl State {
    /// Computes the records and response for a request. `cluster` is the Kafka cluster id.
    pub fn decide(&self, request: Request<'_>, cluster: &str) -> Decision {
        self.decide_within(request, cluster, &Budget::default())
            .unwrap_or_else(|limit| RestResponse::from(error::over_budget(&limit)).into())
    }

    /// Like [`State::decide`], but gives up on a request that needs much work or memory.
    pub fn decide_if_small(&self, request: Request<'_>, cluster: &str) -> Option<Decision> {
        self.decide_within(request, cluster, &Budget::small()).ok()
    }

    pub(crate) fn decide_within(
        &self,
        request: Request<'_>,
        cluster: &str,
        budget: &Budget,
    ) -> Result<Decision, String> {
        let decision = Session { state: self, budget }.route(request, cluster);
        budget.check()?;
        let mut decision = decision.unwrap_or_else(|error| RestResponse::from(error).into());
        self.complete_deletions(&mut decision.records);
        Ok(decision)
    }
}

impl Session<'_> {
    fn route(&self, request: Request<'_>, cluster: &str) -> RegistryResult<Decision> {
        let method = match request.method {
            "OPTIONS" => return Ok(RestResponse::empty().into()),
            // The HTTP server omits the body.
            "HEAD" => "GET",
            method => method,
        };

        let (parts, query) = parse_target(request.target)?;
        let mut parts: Vec<&str> = parts.iter().map(|p| &**p).collect();
        let mut scope = String::new();
        if let ["contexts", context, _, ..] = parts[..] {
            let invalid =
                || bad_request(format!("Context name '{context}' cannot contain a colon"));
            scope = subject::of_path(context).ok_or_else(invalid)?;
            parts.drain(..2);
        }

        let call = RequestContext { state: self, method, query, body: request.body, scope };
        match parts[..] {
            [] if method == "POST" => Ok(RestResponse::ok(&Json::Object(Vec::new())).into()),
            [] => call.get(|| Ok(Json::Object(Vec::new()))),
            ["subjects"] => call.get(|| call.subjects()),
            ["subjects", s] => call.subject(&call.qualify(s)),
            ["subjects", s, "metadata"] => call.get(|| call.latest_with(&call.qualify(s))),
            ["subjects", s, "versions"] => call.versions(&call.qualify(s)),
            ["subjects", s, "versions", v] => call.version(&call.qualify(s), version(v)?),
            ["subjects", s, "versions", v, what] => {
                call.of_version(&call.qualify(s), version(v)?, what)
            }
            ["compatibility", "subjects", s, "versions"] => {
                call.compatibility(&call.qualify(s), None)
            }
            ["compatibility", "subjects", s, "versions", v] => {
                call.compatibility(&call.qualify(s), Some(version(v)?))
            }
            ["config"] => call.config(&call.scope),
            ["config", s] => call.config(&call.qualify(s)),
            ["mode"] => call.mode(&call.scope),
            ["mode", s] => call.mode(&call.qualify(s)),
            ["contexts"] => call.get(|| Ok(call.contexts())),
            ["contexts", c] if call.method == "DELETE" => {
                self.delete_context(&subject::of_path(c).ok_or_else(no_such_path)?)
            }
            ["schemas", ref rest @ ..] => call.schemas(rest),
            ["v1", "metadata", "id"] => call.get(|| Ok(cluster_id(cluster))),
            ["v1", "metadata", "deployment"] => {
                call.get(|| Ok(ObjectBuilder::default().list("attributes", &[]).build()))
            }
            ["v1", "metadata", "version"] => call.get(|| {
                Ok(ObjectBuilder::default()
                    .text("version", env!("CARGO_PKG_VERSION"))
                    .text("commitId", "wellhead")
                    .build())
            }),
            ["associations"] if call.method == "POST" => {
                self.associate(&call.json()?, None, call.query.is("dryRun"))
            }
            ["associations", "resources", id] if call.method == "PUT" => {
                self.associate(&call.json()?, Some(id), call.query.is("dryRun"))
            }
            ["associations", "resources", id] if call.method == "DELETE" => {
                self.dissociate(&call.query, id)
            }
            ["associations", "resources", id] => {
                call.get(|| Ok(self.list_associations(&call.query, |a| a.resource_id == id)))
            }
            ["associations", "resources", namespace, name] => {
                call.get(|| Ok(self.list_associations_by_name(&call.query, namespace, name)))
            }
            ["associations", "subjects", s] => {
                let subject = call.qualify(s);
                call.get(|| Ok(self.list_associations(&call.query, |a| a.key.subject == subject)))
            }
            _ => Err(no_such_path()),
        }
    }

    /// A schema's text in the requested format.
    fn format_schema(&self, stored: &StoredVersion, form: &str) -> RegistryResult<String> {
        if form.trim().is_empty() {
            return Ok(stored.schema.clone());
        }
        self.parse_stored(stored)
            .and_then(|s| s.formatted(form.trim(), self.budget))
            .map_err(invalid_schema)
    }
}

fn cluster_id(cluster: &str) -> Json {
    let inner = ObjectBuilder::default()
        .text("kafka-cluster", cluster)
        .text("schema-registry-cluster", "schema-registry");
    ObjectBuilder::default()
        .add(
            "scope",
            ObjectBuilder::default().list("path", &[]).add("clusters", inner.build()).build(),
        )
        .build()
}

/// -1 is the latest.
fn version(text: &str) -> RegistryResult<i32> {
    if text.trim().eq_ignore_ascii_case("latest") {
        return Ok(-1);
    }
    let number = text.trim().parse::<i32>().ok().filter(|v| *v > 0 || *v == -1);
    number.ok_or_else(|| error::invalid_version(text))
}

impl RequestContext<'_> {
    fn get(&self, body: impl FnOnce() -> RegistryResult<Json>) -> RegistryResult<Decision> {
        if self.method != "GET" {
            return Err(no_such_method());
        }
        body().map(|json| RestResponse::ok(&json).into())
    }
    /// Puts a subject into the path's context, unless it names its own.
    fn qualify(&self, name: &str) -> String {
        let own = name.starts_with(":.") || name.starts_with(ANY);
        subject::normalize(&if own { name.to_owned() } else { format!("{}{name}", self.scope) })
    }
    fn json(&self) -> RegistryResult<Json> {
        let text = std::str::from_utf8(self.body)
            .map_err(|_| bad_request("the request's body is not UTF-8"))?;
        self.state
            .budget
            .parse(text)
            .and_then(|()| Json::read(text))
            .map_err(|e| bad_request(format!("the request's body is {e}")))
    }
    fn form(&self) -> &str {
        self.query.text("format")
    }
    fn format_schema(&self, stored: &StoredVersion) -> RegistryResult<String> {
        self.state.format_schema(stored, self.form())
    }
    /// Rejects parameters that would change the response of Confluent's registry.
    fn unsupported(&self, names: &[&str]) -> RegistryResult<()> {
        match names.iter().find(|name| !self.query.text(name).is_empty()) {
            Some(name) => {
                Err(error::not_permitted(format!("the parameter {name} is not supported")))
            }
            None => Ok(()),
        }
    }
    /// A version with its references in the requested `referenceFormat`.
    fn with_reference_format(&self, stored: &Arc<StoredVersion>) -> Arc<StoredVersion> {
        if self.query.text("referenceFormat") != "qualified" {
            return stored.clone();
        }
        let mut copy = StoredVersion::new(stored.version.clone(), stored.timestamp_ms);
        for reference in &mut copy.version.references {
            reference.subject = subject::resolve_reference(&stored.subject, &reference.subject);
        }
        Arc::new(copy)
    }
    /// Applies the `deleted` and `deletedOnly` parameters.
    fn passes_deleted_filter(&self, deleted: bool) -> bool {
        if self.query.is("deletedOnly") { deleted } else { !deleted || self.query.is("deleted") }
    }

    fn subjects(&self) -> RegistryResult<Json> {
        let prefix =
            self.query.get("subjectPrefix").unwrap_or(if self.scope.is_empty() { ANY } else { "" });
        let prefix = self.qualify(prefix);
        // A subject is deleted when all its versions are.
        let subjects = self.state.subjects().filter(|(s, v)| {
            subject::has_prefix(s, &prefix)
                && self.passes_deleted_filter(v.values().all(|v| v.deleted))
        });
        Ok(Json::texts(self.query.page(subjects.map(|(s, _)| s), usize::MAX)))
    }

    fn subject(&self, subject: &str) -> RegistryResult<Decision> {
        match self.method {
            "DELETE" => self.state.delete_subject(subject, self.query.is("permanent")),
            "POST" => self.look_up(subject),
            _ => Err(no_such_method()),
        }
    }

    fn look_up(&self, subject: &str) -> RegistryResult<Decision> {
        let requested = requested_version(subject, &self.json()?)?;
        let deleted = self.query.is("deleted");
        let normalize =
            self.query.is("normalize") || self.state.config_in_scope(subject).is("normalize");
        let mut found = self.state.look_up(&requested, normalize, deleted)?;
        if found.is_none() && subject::context_of(subject) == DEFAULT {
            // An unqualified subject is looked up in every context.
            let has_subject = |c: &&str| self.state.has(&(subject::prefix(c) + subject), deleted);
            for context in self.state.contexts().filter(has_subject) {
                let qualified = crate::record::Version {
                    subject: subject::prefix(context) + subject,
                    ..requested.clone()
                };
                found = found
                    .or_else(|| self.state.look_up(&qualified, normalize, deleted).ok().flatten());
            }
        }
        match found {
            Some(stored) => {
                Ok(RestResponse::ok(&response::version(stored, &self.format_schema(stored)?))
                    .into())
            }
            None if self.state.has(subject, deleted) => Err(error::schema_not_found("")),
            None => Err(error::subject_not_found(subject)),
        }
    }

    fn latest_with(&self, subject: &str) -> RegistryResult<Json> {
        let wanted: Vec<_> = self.query.all("key").zip(self.query.all("value")).collect();
        let deleted = self.query.is("deleted");
        let has = |s: &&Arc<StoredVersion>| {
            let properties = s.metadata.as_ref().map(|m| &m.properties);
            properties
                .is_some_and(|p| wanted.iter().all(|(k, v)| p.get(*k).is_some_and(|p| p == v)))
        };
        match self.state.versions(subject).rev().filter(|s| deleted || !s.deleted).find(has) {
            Some(stored) => Ok(response::version(stored, &self.format_schema(stored)?)),
            None if self.state.has(subject, deleted) => Err(error::schema_not_found("")),
            None => Err(error::subject_not_found(subject)),
        }
    }

    fn versions(&self, subject: &str) -> RegistryResult<Decision> {
        match self.method {
            "GET" => {
                let negative = self.query.is("deletedAsNegative");
                if !self
                    .state
                    .has(subject, self.query.is("deleted") || self.query.is("deletedOnly"))
                {
                    return Err(error::subject_not_found(subject));
                }

                let versions = self
                    .state
                    .versions(subject)
                    .filter(|s| negative || self.passes_deleted_filter(s.deleted));
                let number = |s: &Arc<StoredVersion>| {
                    s.version.version * if negative && s.deleted { -1 } else { 1 }
                };
                let numbers = self.query.page(versions.map(number), usize::MAX);
                Ok(RestResponse::ok(&Json::List(numbers.into_iter().map(Json::int).collect()))
                    .into())
            }

            "POST" => {
                if !subject::is_valid(subject, false) {
                    return Err(error::invalid_subject(subject));
                }
                let requested = requested_version(subject, &self.json()?)?;
                if let Some(Err(why)) = requested.rules.as_ref().map(|r| r.check()) {
                    return Err(error::invalid_rules(why));
                }

                let options = RegisterOptions {
                    normalize: self.query.is("normalize"),
                    force: self.query.is("force"),
                };
                // Clients cache the returned text, and one that sends descriptors cannot parse
                // `.proto` text.
                let omit_schema = requested.kind == PROTOBUF
                    && is_descriptor(&requested.schema)
                    && self.form().is_empty();
                let format_schema = |s: &StoredVersion| {
                    if omit_schema { Ok(String::new()) } else { self.format_schema(s) }
                };
                self.state.register(requested, options, format_schema)
            }
            _ => Err(no_such_method()),
        }
    }

    /// Finds a version. An unqualified subject is looked up in every context.
    fn find(
        &self,
        subject: &str,
        number: i32,
        deleted: bool,
    ) -> RegistryResult<&Arc<StoredVersion>> {
        let found = self.state.version(subject, number, deleted);
        let elsewhere = || {
            let contexts =
                self.state.contexts().filter(|_| subject::context_of(subject) == DEFAULT);
            contexts
                .into_iter()
                .find_map(|c| self.state.version(&(subject::prefix(c) + subject), number, deleted))
        };
        found.or_else(elsewhere).ok_or_else(|| {
            if self.state.has(subject, deleted) {
                error::version_not_found(number)
            } else {
                error::subject_not_found(subject)
            }
        })
    }

    fn version(&self, subject: &str, number: i32) -> RegistryResult<Decision> {
        if self.method == "DELETE" {
            return self.state.delete_version(subject, number, self.query.is("permanent"));
        }
        self.get(|| {
            let stored = self.find(subject, number, self.query.is("deleted"))?;
            self.unsupported(&["findTags"])?;
            Ok(response::version(&self.with_reference_format(stored), &self.format_schema(stored)?))
        })
    }

    fn of_version(&self, subject: &str, number: i32, what: &str) -> RegistryResult<Decision> {
        if self.method != "GET" {
            return Err(if what == "tags" { no_such_path() } else { no_such_method() });
        }
        match what {
            "schema" => Ok(RestResponse::text(self.format_schema(self.find(
                subject,
                number,
                self.query.is("deleted"),
            )?)?)
            .into()),
            "referencedby" => self.get(|| {
                let stored = self.find(subject, number, true)?;
                let referring = self.state.referring(&stored.subject, stored.version.version);
                let ids = referring
                    .filter(|s| self.passes_deleted_filter(s.deleted))
                    .map(|s| s.id)
                    .collect::<BTreeSet<_>>();
                Ok(Json::List(
                    self.query
                        .page(ids.into_iter(), SCHEMAS_MAX)
                        .into_iter()
                        .map(Json::int)
                        .collect(),
                ))
            }),
            _ => Err(no_such_path()),
        }
    }

    /// Checks a schema against one version, or against those that the subject's level requires.
    fn compatibility(&self, subject: &str, number: Option<i32>) -> RegistryResult<Decision> {
        if self.method != "POST" {
            return Err(no_such_method());
        }
        let state = self.state;
        let one = match number {
            Some(-1) => state.version(subject, -1, false),
            Some(number) => Some(
                state
                    .version(subject, number, false)
                    .ok_or_else(|| error::version_not_found(number))?,
            ),
            None => None,
        };
        let requested = requested_version(subject, &self.json()?)?;
        let config = state.config_in_scope(subject);
        let normalize = self.query.is("normalize") || config.is("normalize");
        let verbose = self.query.is("verbose");
        let messages = match state.parse_requested(&requested, true, normalize) {
            Ok(new) if number.is_some() => state.incompatibilities(&new, &config, one.into_iter()),
            Ok(new) => state.incompatibilities(&new, &config, state.versions(subject).rev()),
            Err(refusal) if verbose && refusal.code == 42201 => vec![refusal.message],
            Err(refusal) => return Err(refusal),
        };
        let body = ObjectBuilder::default().add("is_compatible", Json::Bool(messages.is_empty()));
        let body = if verbose { body.list("messages", &messages) } else { body };
        Ok(RestResponse::ok(&body.build()).into())
    }

    fn config(&self, subject: &str) -> RegistryResult<Decision> {
        let state = self.state;
        match self.method {
            "PUT" if !subject::is_valid(subject, true) => Err(error::invalid_subject(subject)),
            "PUT" => state.set_config(subject, &self.json()?),
            "DELETE" => state.delete_config(subject),
            _ => self.get(|| {
                let general = subject.is_empty() || self.query.is("defaultToGlobal");
                let config = if general {
                    Some(state.config_in_scope(subject))
                } else {
                    state.config(subject).cloned()
                };
                let config = config.ok_or_else(|| error::no_config(subject))?;
                Ok(config
                    .with_level(state.config_in_scope(subject).level())
                    .json(ObjectBuilder::default()))
            }),
        }
    }

    fn mode(&self, subject: &str) -> RegistryResult<Decision> {
        let state = self.state;
        match self.method {
            "PUT" if !subject::is_valid(subject, true) => Err(error::invalid_subject(subject)),
            "PUT" => {
                let json = self.json()?;
                state.set_mode(
                    subject,
                    json.get("mode").and_then(Json::as_str),
                    self.query.is("force"),
                )
            }
            "DELETE" => state.delete_mode(subject, self.query.is("recursive")),
            _ => self.get(|| {
                let general = subject.is_empty() || self.query.is("defaultToGlobal");
                let mode =
                    if general { Some(state.mode_in_scope(subject)) } else { state.mode(subject) };
                Ok(ObjectBuilder::default()
                    .text("mode", mode.ok_or_else(|| error::no_mode(subject))?.name())
                    .build())
            }),
        }
    }

    fn contexts(&self) -> Json {
        let prefix = self.query.text("contextPrefix");
        let all =
            std::iter::once(DEFAULT).chain(self.state.contexts()).filter(|c| c.starts_with(prefix));
        Json::texts(self.query.page(all, usize::MAX))
    }

    fn schemas(&self, rest: &[&str]) -> RegistryResult<Decision> {
        match rest {
            ["types"] => self.get(|| Ok(Json::texts([JSON, PROTOBUF, AVRO]))),
            [] => self.get(|| self.list()),
            ["guids", guid, what @ ..] => self.by_guid(guid, what),
            ["ids", id, what @ ..] => {
                let id: i32 = id.parse().map_err(|_| no_such_path())?;
                let subject = self.qualify(self.query.text("subject"));
                let found = self.state.by_id(id, &subject);

                match what {
                    [] => self.get(|| {
                        let stored =
                            found.ok_or_else(|| error::schema_not_found(&id.to_string()))?;
                        let last = self
                            .query
                            .is("fetchMaxId")
                            .then(|| self.state.last_id(subject::context_of(&stored.subject)));
                        self.unsupported(&["findTags"])?;
                        Ok(response::schema(
                            &self.with_reference_format(stored),
                            &self.format_schema(stored)?,
                            self.query.get("subject").is_some(),
                            last,
                        ))
                    }),
                    ["schema"] if self.method != "GET" => Err(no_such_method()),
                    ["schema"] => {
                        let stored =
                            found.ok_or_else(|| error::schema_not_found(&id.to_string()))?;
                        Ok(RestResponse::text(self.format_schema(stored)?).into())
                    }

                    ["subjects" | "versions"] => self.get(|| {
                        let stored = found.ok_or_else(|| error::schema_not_found(""))?;
                        let all = self.state.with_id(subject::context_of(&stored.subject), id);
                        let all = self.query.page(
                            all.filter(|s| self.passes_deleted_filter(s.deleted)),
                            usize::MAX,
                        );
                        let one = |s: &Arc<StoredVersion>| match what {
                            ["subjects"] => Json::text(&*s.subject),
                            _ => ObjectBuilder::default()
                                .text("subject", &*s.subject)
                                .int("version", s.version.version)
                                .build(),
                        };
                        Ok(Json::List(all.into_iter().map(one).collect()))
                    }),
                    _ => Err(no_such_path()),
                }
            }
            _ => Err(no_such_path()),
        }
    }

    fn by_guid(&self, text: &str, what: &[&str]) -> RegistryResult<Decision> {
        let guid = read_guid(text);
        let contexts = std::iter::once(DEFAULT).chain(self.state.contexts());
        let mut ids = contexts.filter_map(|c| Some((c, self.state.with_guid(c, guid?).next()?.id)));
        match what {
            [] => self.get(|| {
                let missing =
                    || error::schema_not_found(&guid.map_or_else(|| text.to_owned(), guid_text));
                let (context, id) = ids.next().ok_or_else(missing)?;
                let stored = self.state.schema_of(context, id).ok_or_else(missing)?;
                Ok(response::schema(stored, &self.format_schema(stored)?, false, None))
            }),
            ["ids"] => self.get(|| {
                Ok(Json::List(
                    ids.map(|(c, id)| {
                        ObjectBuilder::default().text("context", c).int("id", id).build()
                    })
                    .collect(),
                ))
            }),
            _ => Err(no_such_path()),
        }
    }

    /// Lists the versions of all subjects that match `subjectPrefix`.
    fn list(&self) -> RegistryResult<Json> {
        let prefix = self.qualify(self.query.text("subjectPrefix"));
        let rule = self.query.get("ruleType").filter(|r| !r.is_empty());
        self.unsupported(&["associationType", "lifecycle"])?;
        let subjects = self.state.subjects().filter(|(s, _)| subject::has_prefix(s, &prefix));
        let versions = subjects.flat_map(|(_, versions)| {
            let wanted = versions.values().filter(|s| self.passes_deleted_filter(s.deleted));
            let older =
                if self.query.is("latestOnly") { wanted.clone().skip(1).count() } else { 0 };
            wanted.skip(older)
        });
        let has_rule = |s: &&Arc<StoredVersion>| {
            rule.is_none_or(|r| s.rules.as_ref().is_some_and(|rules| rules.have_type(r)))
        };
        let page = self.query.page(versions.filter(has_rule), SCHEMAS_MAX);
        Ok(Json::List(page.iter().map(|s| response::version(s, &s.schema)).collect()))
    }
}
