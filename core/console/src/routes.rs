//! The route table. Every call is `POST /api/NAME` with a JSON object.

use crate::api::{
    cluster, configs, groups, queries, queues, schemas, security, topics, transactions,
};
use crate::options::Access;
use crate::output::Output;
use crate::request::{self, Request};
use crate::session::Sessions;
use crate::{failure, records, sql};
use Handler::{Download, Public, Read, Stream, Write, WriteStream};
use hyper::StatusCode;
use serde_json::{Value, json};
use wellhead_base::{Code, Error, Result};

#[derive(Clone, Copy)]
enum Handler {
    /// Needs no session. It takes the token and the body.
    Public(fn(&Sessions, &str, &[u8]) -> Result<Value>),
    Read(fn(&Request<'_>) -> Result<Value>),
    /// Changes the cluster, so the operator must have enabled it.
    Write(fn(&Request<'_>) -> Result<Value>),
    /// Sends JSON lines, of which the last may be an error.
    Stream(fn(&Request<'_>) -> Result<()>),
    /// Both a `Write` and a `Stream`.
    WriteStream(fn(&Request<'_>) -> Result<()>),
    Download(fn(&Request<'_>) -> Result<()>),
}

const ROUTES: &[(&str, Handler)] = &[
    ("session", Public(session)),
    ("session/sign-in", Public(sign_in)),
    ("session/sign-out", Public(sign_out)),
    ("cluster", Read(cluster::health)),
    ("cluster/failures", Read(cluster::failures)),
    ("cluster/disks", Read(cluster::disks)),
    ("configs", Read(configs::describe)),
    ("topics", Read(topics::list)),
    ("topics/stats", Read(topics::stats)),
    ("topics/retention", Read(topics::retention)),
    ("topic", Read(topics::describe)),
    ("topic/create", Write(topics::create)),
    ("topic/config", Write(configs::alter_topic)),
    ("topic/partitions", Write(topics::add_partitions)),
    ("topic/delete", Write(topics::delete)),
    ("topic/empty", Write(topics::empty)),
    ("records", Stream(records::search)),
    ("records/download", Download(records::download)),
    ("record", Read(records::get)),
    ("record/produce", Write(records::produce)),
    ("record/resend", Write(records::resend)),
    ("groups", Read(groups::list)),
    ("group", Read(groups::describe)),
    ("group/reset-preview", Read(groups::preview_reset)),
    ("group/reset", Write(groups::reset)),
    ("group/delete", Write(groups::delete)),
    ("queues", Read(queues::list)),
    ("queue", Read(queues::describe)),
    ("queue/redrive", Write(queues::redrive)),
    ("transactions", Read(transactions::list)),
    ("queries", Read(queries::stored)),
    ("queries/applications", Read(queries::applications)),
    ("queries/progress", Read(queries::progress)),
    ("query/pause", Write(queries::pause)),
    ("query/resume", Write(queries::resume)),
    ("schemas", Read(schemas::subjects)),
    ("schema", Read(schemas::compare)),
    ("users", Read(security::users)),
    ("acls", Read(security::acls)),
    ("sql/catalog", Read(sql::relations)),
    ("sql/run", Stream(sql::run)),
    ("sql/download", Download(sql::download)),
    ("sql/execute", WriteStream(sql::execute)),
];

#[derive(Clone, Copy)]
pub struct Route {
    name: &'static str,
    handler: Handler,
}

impl Route {
    pub fn find(wanted: &str) -> Option<Route> {
        ROUTES.iter().map(|&(name, handler)| Route { name, handler }).find(|r| r.name == wanted)
    }

    pub fn is_scan(self) -> bool {
        matches!(self.handler, Stream(_) | WriteStream(_) | Download(_))
    }

    pub fn content_type(self) -> &'static str {
        match self.handler {
            Stream(_) | WriteStream(_) => "application/x-ndjson",
            Download(_) => "application/octet-stream",
            _ => "application/json",
        }
    }

    pub fn run(self, sessions: &Sessions, token: &str, body: &[u8], output: &Output) -> Result<()> {
        let request = || Request::new(sessions, token, body, output);
        let send_error = |e: Error| output.json(&failure::to_json(&e));
        let outcome = match self.handler {
            Public(handler) => return output.json(&handler(sessions, token, body)?),
            Read(handler) => request()?.respond(handler),
            Write(_) | WriteStream(_) if !sessions.options.write => Err(Error::new(
                Code::POLICY_VIOLATION,
                "this console is read-only: --console-write or `console --write` enables changes",
            )),
            Write(handler) => self.logged(&request()?, |request| request.respond(handler)),
            Stream(handler) => handler(&request()?).or_else(send_error),
            WriteStream(handler) => self.logged(&request()?, handler).or_else(send_error),
            Download(handler) => handler(&request()?),
        };
        // The user was deleted, or has a new password.
        if outcome.as_ref().is_err_and(|e| failure::status(e) == StatusCode::UNAUTHORIZED) {
            sessions.sign_out(token);
        }
        outcome
    }

    fn logged(
        self,
        request: &Request<'_>,
        change: impl FnOnce(&Request<'_>) -> Result<()>,
    ) -> Result<()> {
        let outcome = change(request);
        let (user, route, succeeded) = (request.session.user(), self.name, outcome.is_ok());
        tracing::info!(user, route, succeeded, "a change was requested in the console");
        outcome
    }
}

fn session(sessions: &Sessions, token: &str, _: &[u8]) -> Result<Value> {
    let session = sessions.find(token);
    let mechanisms = match &sessions.options.access {
        Access::Password(mechanisms) => mechanisms.as_slice(),
        _ => &[],
    };
    Ok(json!({
        "authenticated": session.is_some(),
        "user": session.as_ref().and_then(|session| session.user()),
        "registry": session.as_ref().is_some_and(|session| session.registry.is_some()),
        "mechanisms": mechanisms,
        "write": sessions.options.write,
        "version": env!("CARGO_PKG_VERSION"),
    }))
}

fn sign_in(sessions: &Sessions, _: &str, body: &[u8]) -> Result<Value> {
    Ok(json!({ "token": sessions.sign_in(request::parse(body)?)? }))
}

fn sign_out(sessions: &Sessions, token: &str, _: &[u8]) -> Result<Value> {
    sessions.sign_out(token);
    Ok(json!({}))
}
