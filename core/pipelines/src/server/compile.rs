//! Compiles CREATE into a catalog object. It opens no path, and no URL but
//! that of the configured schema registry.

mod insert;
mod names;
mod pipeline;
mod topic_names;

use super::adoption::{self, Candidate};
use super::instance::load_plan;
use super::session::Session;
use super::{dead_letters, scale_out, shadowing};
use crate::catalog::{
    Adoption, DesiredState, Instances, Job, Object, ObjectId, Relation, Work, to_stored,
    uses_registry,
};
use crate::compat::{Typing, with_text_times};
use crate::protocol::{Execute, random_id};
use std::collections::BTreeSet;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_expr::expr::Scalar;
use wellhead_expr::{Field, Type};
use wellhead_formats::format::Format;
use wellhead_sql::SqlType;
use wellhead_sql::parse::{is_same_definition, parse_stored};
use wellhead_sql::parse::{with_earlier_scalars, with_fixed_scale, with_millis};
use wellhead_sql::syntax::{CreateSink, Parsed, Statement};
use wellhead_sql::typing::SUM_TYPE;
use wellhead_streams_engine::evolve::table_columns::{
    TableColumns, choose as choose_table_columns,
};
use wellhead_streams_plan::{JsonText, NodeOp, Plan, Source};
use wellhead_streams_sql as sql;
use wellhead_streams_sql::memory::parse_size;
use wellhead_streams_sql::{Kind, OptimizerVersion, Options, execute_optimized, reads};

/// A query also costs threads and buffers, so tiny budgets must not multiply the queries of a node.
const MEMORY_BYTES_MIN: u64 = 8_000_000;
const DISK_BYTES_MIN: u64 = 1_000_000;
const NAME_BYTES_MAX: usize = 249;
const QUERY_OPTIONS: &[&str] =
    &["memory", "disk", "dead_letter_topic", "backfill", "max_ahead", "instances", "application"];

pub enum Compiled {
    /// With the partition count for a declared topic that does not exist.
    New { object: Box<Object>, partitions: Option<i32>, warnings: Vec<String> },
    /// The object of this name already does what the statement asks for.
    Exists(String),
}

/// `dependent` is the stored object, if it is compiled again because what it uses is replaced.
pub fn compile(
    session: &Session<'_>,
    request: &Execute,
    parsed: &Parsed,
    dependent: Option<&Object>,
) -> Result<Compiled> {
    let folded = names::folded(session, parsed)?;
    let parsed = folded.as_ref().unwrap_or(parsed);
    let catalog = names::catalog_for(session, &parsed.statement);
    let mut text = parsed.text.as_str();
    let mut statement = &parsed.statement;
    if let Statement::DryRun(inner) = statement {
        (statement, text) = (inner, text.get("EXPLAIN".len()..).unwrap_or_default().trim_start());
    }
    let compiler = Compiler {
        session,
        request,
        text,
        dependent,
        catalog,
        candidate: None,
        first_optimizer_version: OptimizerVersion::NEWEST,
        pitfalls: Vec::new(),
    };
    match statement {
        Statement::CreateSink(sink) => compiler.sink(sink),
        Statement::CreatePipeline(pipeline) => compiler.pipeline(pipeline),
        Statement::Replace(inner) => compiler.relation((**inner).clone(), true),
        Statement::Insert { .. } => compiler.insert(statement, None),
        Statement::NamedInsert(query, insert) => compiler.insert(insert, Some(query.clone())),
        other => compiler.relation(other.clone(), false),
    }
}

struct Compiler<'a> {
    session: &'a Session<'a>,
    request: &'a Execute,
    text: &'a str,
    dependent: Option<&'a Object>,
    catalog: sql::Catalog,
    /// What a new query adopts.
    candidate: Option<Candidate<'a>>,
    /// That of a new query.
    first_optimizer_version: OptimizerVersion,
    /// The planner's warnings about the statement.
    pitfalls: Vec<String>,
}

impl Compiler<'_> {
    fn relation(mut self, mut statement: Statement, replace: bool) -> Result<Compiled> {
        let has_query = matches!(statement, Statement::CreateAs { .. });
        let (Statement::Create { name, if_not_exists, with, .. }
        | Statement::CreateAs { name, if_not_exists, with, .. }) = &mut statement
        else {
            return Err(not_explainable());
        };
        let Some(mut object) = self.object(name, replace, *if_not_exists)? else {
            let old = self.session.catalog.find(name, |_| true)?;
            if !is_same_definition(&old.statement, self.text) {
                let topic = take(with, "topic").or_else(|| take(with, "kafka_topic"));
                shadowing::check_substitute(self.session, old, topic.as_ref().unwrap_or(name))?;
            }
            return Ok(Compiled::Exists(name.clone()));
        };
        name.clone_from(&object.name);
        self.inline_files(with)?;
        topic_names::choose(self.session, name, with)?;
        let mut job_option = |name| if has_query { take(with, name) } else { None };
        let (memory, dead_letters) = (job_option("memory"), job_option("dead_letter_topic"));
        object.edit.backfill = parse_backfill(job_option("backfill"))?;
        let disk_bytes = self.disk_bytes(&object, job_option("disk"))?;
        let max_ahead_ms = parse_max_ahead(job_option("max_ahead"))?;
        let instances = self.instances(&object, job_option("instances"))?;
        let adoption = self.adoption(&object, job_option("application"))?;

        let mut statement = self.session.with_captured_columns(&statement)?;
        self.keep_earlier_types(&object.name, &mut statement);
        self.catalog = self.resolve(&statement, self.repeated(&object))?;
        let old_source = self.source_of(&object.name);
        self.catalog.forget(&object.name);
        let mut plan = self.plan(&statement, &mut object)?;
        if has_query {
            dead_letters.map_or(Ok(()), |topic| dead_letters::attach_topic(&mut plan, &topic))?;
            object.job = Some(Job {
                disk_bytes,
                max_ahead_ms,
                instances,
                adoption,
                ..self.query(&object, &plan, memory)?
            });
        }
        object.relation = Some(self.relation_of(&object.name)?);
        if self.candidate.is_some() {
            self.check_adoption(&object, &plan)?;
            object.created_topics.extend(object.topic().map(str::to_owned));
        }
        let entry = self.catalog.find(&object.name)?.0;
        shadowing::check_declaration(self.session, &object)?;
        shadowing::check_new(self.session, &object)?;
        self.check_replacement(&object, old_source.as_ref().zip(entry.source.as_ref()))?;
        Ok(Compiled::New {
            object: Box::new(object),
            partitions: entry.sink.as_ref().and_then(|s| s.partitions),
            warnings: self.pitfalls,
        })
    }

    /// Release 0.5.0 gave a `numeric` one scale, a `real` all digits of a float, a `json` the
    /// meaning of `jsonb`, and milliseconds to the times of all formats but JSON. Such a column
    /// keeps its type, and with it the bytes of its keys and its readers' state.
    fn keep_earlier_types(&self, name: &str, statement: &mut Statement) {
        let (Some(old), Statement::Create { columns, .. }) = (self.source_of(name), statement)
        else {
            return;
        };
        let old_columns = self.session.sql_catalog(name).columns(name).unwrap_or_default();
        let stored = self.session.catalog.named(name).map(|old| parse_stored(&old.statement));
        let stored = stored.and_then(Result::ok);
        let declared = match stored.as_ref().map(|parsed| parsed.statement.body()) {
            Some(Statement::Create { columns, .. }) => &columns[..],
            _ => &[],
        };

        for column in columns {
            let is_repeated = declared.iter().any(|c| c.name == column.name && c.ty == column.ty);
            if is_repeated
                && old_columns.contains(&(column.name.clone(), with_earlier_scalars(&column.ty)))
            {
                column.ty = with_earlier_scalars(&column.ty);
            }

            let mut ty = with_fixed_scale(&column.ty);
            if old.format != Format::Json {
                ty = with_millis(&ty);
            }

            let stored = Field::new(&column.name, ty.physical());
            if ty != column.ty && (old.key.contains(&stored) || old.fields.contains(&stored)) {
                column.is_instant = ty == SqlType::Timestamp;
                column.ty = ty;
            }
        }
    }

    fn sink(mut self, statement: &CreateSink) -> Result<Compiled> {
        let CreateSink { name, replace, if_not_exists, from, mut with } = statement.clone();
        let Some(mut object) = self.object(&name, replace, if_not_exists)? else {
            return Ok(Compiled::Exists(name));
        };
        // A sink's destination has its columns' types, also after an edit of its options.
        let running = self.session.catalog.get(object.id).and_then(|old| old.job.as_ref());
        self.catalog = self.resolve(&Statement::Describe(from.clone()), running)?;
        let from = self.catalog.find(&from)?.0;
        let memory_bytes = self.memory_bytes(&object, take(&mut with, "memory"))?;
        let options: Vec<_> = with.into_iter().map(|(name, value)| (name, text(value))).collect();
        let (work, topic) = super::sink::compile(
            self.session,
            &self.catalog,
            &object,
            &from.name,
            options,
            self.dependent.is_some(),
        )?;
        object.uses.insert(from.name.clone());
        object.job = Some(Job {
            work,
            reads: BTreeSet::from([topic]),
            writes: BTreeSet::new(),
            memory_bytes,
            disk_bytes: None,
            max_ahead_ms: None,
            optimizer_version: OptimizerVersion::default(),
            typing: super::sink::typing(self.session, &object),
            table_columns: TableColumns::new(),
            instances: Instances::default(),
            adoption: None,
        });
        self.check_replacement(&object, None)?;
        Ok(Compiled::New { object: Box::new(object), partitions: None, warnings: Vec::new() })
    }

    /// An empty object for this name. None if IF NOT EXISTS applies. A replacement keeps the id,
    /// and with it the query's offsets and state.
    fn object(&self, name: &str, replace: bool, if_not_exists: bool) -> Result<Option<Object>> {
        let Session { node, caller, ref catalog, .. } = *self.session;
        let old = catalog.named(name);
        old.map_or(Ok(()), |old| shadowing::check_use(node, caller, old))?;
        match old {
            None => self.new_object(name).map(Some),
            Some(old) if replace || self.dependent.is_some() => {
                self.session.check_may_change(old)?;
                let is_paused = old.desired == DesiredState::Paused;
                let desired = if is_paused { DesiredState::Paused } else { DesiredState::Running };
                // Only a new definition of a query must not run with another user's rights.
                let is_edit = old.job.is_some() && !is_same_definition(&old.statement, self.text);
                Ok(Some(Object {
                    id: old.id,
                    owner: if is_edit { caller } else { &old.owner }.clone(),
                    desired,
                    created_topics: old.created_topics.clone(),
                    edit: old.edit.clone(),
                    recovery: old.recovery.clone(),
                    ..self.new_object(&old.name)?
                }))
            }
            Some(_) if if_not_exists => Ok(None),
            Some(old) if old.member_of.is_some() => {
                self.session.check_may_change(old).map(|()| None)
            }
            Some(old) => Err(Error::sql(
                SqlState::DuplicateTable,
                format!(
                    "the {} {} already exists: use CREATE OR REPLACE or IF NOT EXISTS",
                    old.kind(),
                    old.name
                ),
            )),
        }
    }

    fn new_object(&self, name: &str) -> Result<Object> {
        if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            let why = format!("a name has 1 to {NAME_BYTES_MAX} bytes, and no control characters");
            return Err(Error::invalid_arg(why));
        }
        Ok(Object {
            revision: self.request.request_id,
            statement: self.text.to_owned(),
            ..Object::new(ObjectId(random_id()?), name.to_owned(), self.session.caller.clone())
        })
    }

    /// Replaces each file option by the content that the client sent, and refuses URLs.
    fn inline_files(&self, with: &mut Options) -> Result<()> {
        let refused = |why: String| Err(Error::new(Code::POLICY_VIOLATION, why));
        let given: BTreeSet<String> = with.iter().map(|(option, _)| option.clone()).collect();
        for (option, value) in with {
            if let Some(inline) = option.strip_suffix("_file") {
                let Some(content) = self.request.files.get(option) else {
                    return refused(format!("the server opens no file: use {inline} for {option}"));
                };
                if given.contains(inline) {
                    return refused(format!("{inline} and {option} are mutually exclusive"));
                }
                (*option, *value) = (inline.to_owned(), Scalar::String(content.clone()));
            }
            if option == "registry" || option.ends_with("_file") {
                return refused(format!(
                    "the server opens no path or URL from a statement: omit the option {option}. \
                     Its schema registry is its own, or wellhead.queries.schema.registry.url"
                ));
            }
        }
        Ok(())
    }

    /// The catalog with a statement's topics. No column becomes narrower than `running` reads it.
    fn resolve(&self, statement: &Statement, running: Option<&Job>) -> Result<sql::Catalog> {
        let (declared, running) = (self.catalog.clone(), self.sources_of(running));
        Ok(self.session.resolve_in(declared, statement, &running)?.catalog)
    }

    /// Stored work that cannot be loaded has none, and is replaced.
    fn sources_of(&self, job: Option<&Job>) -> Vec<Source> {
        let (node, caller) = (self.session.node, self.session.caller);
        match job.map(|job| &job.work) {
            Some(Work::Query { plan }) => {
                let plan = load_plan(node, caller, plan).unwrap_or_default();
                sources(&plan).into_iter().cloned().collect()
            }
            Some(Work::Sink { source, .. }) => {
                node.resolve::<Source>(caller, source).into_iter().collect()
            }
            None => Vec::new(),
        }
    }

    /// Executes the statement in the SQL catalog, and records what it uses.
    fn plan(&mut self, statement: &Statement, object: &mut Object) -> Result<Plan> {
        self.catalog.allow_clock_filters();
        self.catalog.set_text_times(self.keeps_text_times(object));
        self.catalog.set_query_options(QUERY_OPTIONS);
        // The application may be from a release without the newest optimizations.
        if let Some(candidate) = &self.candidate {
            let continues = |version| {
                let plan = execute_optimized(&mut self.catalog.clone(), statement, version)?.plan;
                candidate.continues_in(&plan.check()?)
            };
            if continues(OptimizerVersion::NEWEST) == Ok(false)
                && continues(OptimizerVersion::default()) == Ok(true)
            {
                self.first_optimizer_version = OptimizerVersion::default();
            }
        }
        let version = self.optimizer_version(object);
        let executed = execute_optimized(&mut self.catalog, statement, version);
        let executed = executed.map_err(|e| self.planning_error(e))?;
        object.uses = reads(&self.catalog, statement);
        object.uses.remove(&object.name);
        self.catalog.detach();
        self.pitfalls = executed.warnings;
        Ok(executed.plan)
    }

    /// The error for a missing schema recommends the option `registry`, which the server refuses.
    fn planning_error(&self, e: Error) -> Error {
        let needs_registry = e.typed_cause() == Some(Cause::MissingSchema);
        let cause = self.session.node.registry_for(self.session.caller).err();
        cause.filter(|_| needs_registry).unwrap_or(e)
    }

    fn relation_of(&self, name: &str) -> Result<Relation> {
        let (entry, kind, _) = self.catalog.find(name)?;
        let definition = self.stored(&self.catalog.export(name)?);
        self.session.node.resolve::<serde_json::Value>(self.session.caller, &definition)?;
        let topic = entry.source.as_ref().map(|source| source.topic.clone());
        Ok(Relation { topic, is_stream: kind == Kind::Stream, definition })
    }

    /// A replacement inherits the query's state, and so its version.
    fn optimizer_version(&self, object: &Object) -> OptimizerVersion {
        let old = self.session.catalog.get(object.id).and_then(|old| old.job.as_ref());
        old.map_or(self.first_optimizer_version, |job| job.optimizer_version)
    }

    fn keeps_text_times(&self, object: &Object) -> bool {
        self.stored_job(object).is_some_and(|job| job.typing != Typing::Current)
    }

    /// The stored query whose statement this object repeats.
    fn repeated(&self, new: &Object) -> Option<&Job> {
        let old = self.session.catalog.get(new.id)?;
        let job = old.job.as_ref()?;
        is_same_definition(&old.statement, &new.statement).then_some(job)
    }

    fn query(&self, object: &Object, plan: &Plan, memory: Option<String>) -> Result<Job> {
        let mut stored = self.stored(plan);
        let typing =
            if self.keeps_text_times(object) { Typing::TextTimes } else { Typing::Current };
        if typing == Typing::TextTimes
            && let Some(text) = with_text_times(&stored)
        {
            stored = self.stored(&load_plan(self.session.node, self.session.caller, &text)?);
        }

        let checked = load_plan(self.session.node, self.session.caller, &stored)?.check()?;
        let old = self.session.catalog.get(object.id).and_then(|old| old.job.as_ref());
        let (mut reads, mut writes) = (BTreeSet::new(), BTreeSet::new());
        for node in &plan.nodes {
            match &node.op {
                NodeOp::Source(source) => drop(reads.insert(source.topic.clone())),
                NodeOp::Sink(sink) => drop(writes.insert(sink.topic.clone())),
                _ => {}
            }
        }

        // An adopted application has stored all columns.
        let adopted = self.candidate.as_ref().map(|_| TableColumns::new());
        let stored_columns = old.map(|job| &job.table_columns).or(adopted.as_ref());
        let table_columns = choose_table_columns(&checked, stored_columns);
        let memory_bytes = self.memory_bytes(object, memory)?;
        Ok(Job {
            work: Work::Query { plan: stored },
            reads,
            writes,
            memory_bytes,
            disk_bytes: None,
            max_ahead_ms: None,
            optimizer_version: self.optimizer_version(object),
            typing,
            table_columns,
            instances: Instances::default(),
            adoption: None,
        })
    }

    fn adoption(&mut self, object: &Object, option: Option<String>) -> Result<Option<Adoption>> {
        let adoption = adoption::parse(self.session, object, option)?;
        if let Some(new) = adoption.as_ref().filter(|_| self.stored_job(object).is_none()) {
            self.candidate = Some(Candidate::open(self.session, object, &new.application)?);
        }
        Ok(adoption)
    }

    fn check_adoption(&mut self, object: &Object, plan: &Plan) -> Result<()> {
        if let Some((candidate, output)) = self.candidate.as_ref().zip(object.output_topic()) {
            self.pitfalls.extend(candidate.check(&plan.check()?, output)?);
        }
        Ok(())
    }

    fn instances(&self, object: &Object, option: Option<String>) -> Result<Instances> {
        scale_out::parse(option, self.session.catalog.get(object.id).map(AsRef::as_ref))
    }

    fn memory_bytes(&self, object: &Object, option: Option<String>) -> Result<u64> {
        let Some(text) = option else { return Ok(self.session.node.query_memory_bytes.max(1)) };
        let stored = self.stored_job(object).map(|job| job.memory_bytes);
        size("memory", &text, MEMORY_BYTES_MIN, stored)
    }

    fn disk_bytes(&self, object: &Object, option: Option<String>) -> Result<Option<u64>> {
        let stored = self.stored_job(object).and_then(|job| job.disk_bytes);
        option.map(|text| size("disk", &text, DISK_BYTES_MIN, stored)).transpose()
    }

    fn stored_job(&self, object: &Object) -> Option<&Job> {
        self.session.catalog.get(object.id)?.job.as_ref()
    }

    /// The records that a query has written must stay readable, unless a refill replaces them.
    fn check_replacement(&self, new: &Object, sources: Option<(&Source, &Source)>) -> Result<()> {
        let Some(old) = self.session.catalog.get(new.id) else { return Ok(()) };
        let refused = |what: &str| {
            let remedy = match new.member_of {
                Some(_) => format!("give {} another name", new.name),
                None => format!("drop {} and create it again", new.name),
            };
            Err(Error::invalid_arg(format!("CREATE OR REPLACE cannot {what}: {remedy}")))
        };

        let dependent = self.session.dependent_of(old);
        if old.kind() != new.kind() {
            return refused(&format!("turn a {} into a {}", old.kind(), new.kind()));
        } else if old.job.is_some() != new.job.is_some() {
            return refused("add or remove a query");
        }

        let Some((was, is)) = sources.filter(|_| old.is_computed() || dependent.is_some()) else {
            return Ok(());
        };
        let format = |s: &Source| [&s.format, &s.key_format].map(std::mem::discriminant);
        let is_positional = matches!(was.format, Format::Csv { .. } | Format::Avro { .. });
        // A declaration only says how to read, so its types can be corrected.
        let unreadable = unreadable_column(was, is).filter(|_| old.is_computed());
        // A registry could reject the new schemas after the topic is emptied.
        let refills = old.job.is_some()
            && new.relation.as_ref().is_some_and(|relation| !uses_registry(&relation.definition));

        if was.topic != is.topic {
            return refused(&format!("change the topic from {} to {}", was.topic, is.topic));
        } else if refills && (was.key != is.key || unreadable.is_some()) {
            return Ok(());
        } else if was.key != is.key {
            return refused(&format!(
                "change the key from ({}) to ({})",
                key_text(was),
                key_text(is)
            ));
        } else if format(was) != format(is)
            || is_positional && (was.format != is.format || was.fields != is.fields)
        {
            return refused("change the format, or the columns of a format without field names");
        }
        unreadable.map_or(Ok(()), |name| refused(&format!("change the type of the column {name}")))
    }

    fn source_of(&self, name: &str) -> Option<Source> {
        self.catalog.find(name).ok()?.0.source.clone()
    }

    fn stored(&self, value: &impl JsonText) -> String {
        to_stored(value, self.catalog.registry.as_deref())
    }
}

fn sources(plan: &Plan) -> Vec<&Source> {
    let operators = plan.nodes.iter().map(|node| &node.op);
    operators.filter_map(|op| if let NodeOp::Source(s) = op { Some(s) } else { None }).collect()
}

/// A column whose new type cannot read the values that were written with its old one.
pub fn unreadable_column<'a>(was: &'a Source, is: &Source) -> Option<&'a str> {
    let is_readable = |old: &Type, new: &Type| match (&is.format, old, new) {
        (Format::Json, Type::Decimal { .. }, Type::Int) => *old == SUM_TYPE.physical(),
        (Format::Json, Type::Int | Type::Decimal { .. }, Type::Float)
        | (Format::Json, Type::Int | Type::Decimal { .. }, Type::Numeric) => true,
        (Format::Json, Type::Int | Type::Decimal { .. }, Type::Decimal { .. }) => old.fits(new),
        _ => old == new,
    };
    let found = was.fields.iter().find(|old| {
        is.fields.iter().any(|new| new.name == old.name && !is_readable(&old.ty, &new.ty))
    });
    found.map(|column| column.name.as_str())
}

fn key_text(source: &Source) -> String {
    let columns = source.key.iter().map(|field| match field.name.as_str() {
        "_window0" => "the rank, which a limit above 1 adds".to_owned(),
        name => format!("{name} {}", field.ty),
    });
    columns.collect::<Vec<_>>().join(", ")
}

fn not_explainable() -> Error {
    Error::invalid_arg("EXPLAIN takes a name, a SELECT or a CREATE")
}

fn parse_max_ahead(option: Option<String>) -> Result<Option<i64>> {
    let Some(text) = option else { return Ok(None) };
    let duration_ms = wellhead_expr::expr::parse_duration(&text).ok().filter(|ms| *ms >= 0);
    duration_ms.map(Some).ok_or_else(|| {
        Error::sql(
            SqlState::InvalidParameterValue,
            format!("the option max_ahead is '{text}', but must be a duration such as '5 minutes'"),
        )
    })
}

/// Earlier releases read `MB` as `MiB`. A query that has `stored` such a size keeps it when its
/// statement is compiled again.
fn size(option: &str, text: &str, min_bytes: u64, stored: Option<u64>) -> Result<u64> {
    let parse = |text: &str| parse_size(option, text).ok().map(|bytes| bytes as u64);
    let kept = stored.filter(|bytes| parse(text.trim_suffix(['B', 'b'])) == Some(*bytes));
    kept.or_else(|| parse(text)).filter(|bytes| *bytes >= min_bytes).ok_or_else(|| {
        Error::sql(
            SqlState::InvalidParameterValue,
            format!(
                "the option {option} is '{text}', but must be a size of at least '{} MB'",
                min_bytes / 1_000_000
            ),
        )
    })
}

fn take(options: &mut Options, name: &str) -> Option<String> {
    let at = options.iter().position(|(option, _)| option == name)?;
    Some(text(options.remove(at).1))
}

fn text(value: Scalar) -> String {
    if let Scalar::String(text) = value { text } else { value.to_string().to_lowercase() }
}

fn parse_backfill(option: Option<String>) -> Result<Option<bool>> {
    let parsed = option.map(|text| text.to_lowercase().parse()).transpose();
    parsed.map_err(|_| {
        Error::sql(SqlState::InvalidParameterValue, "the option backfill must be true or false")
    })
}

#[cfg(test)]
mod tests {
    use super::size;

    #[test]
    fn a_size_is_decimal_unless_the_query_has_stored_it_as_binary() {
        for (text, stored, bytes) in [
            ("64MB", None, 64_000_000),
            ("64 MiB", None, 64 << 20),
            ("64M", None, 64 << 20),
            ("64MB", Some(64 << 20), 64 << 20),
            ("64MB", Some(32 << 20), 64_000_000),
            ("64 MiB", Some(64_000_000), 64 << 20),
        ] {
            assert_eq!(size("memory", text, 1, stored).unwrap(), bytes, "{text} {stored:?}");
        }
    }
}
