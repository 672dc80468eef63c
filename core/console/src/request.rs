//! An authenticated API request, and the lookups that many handlers share.

use crate::options::Options;
use crate::output::Output;
use crate::session::{Session, Sessions, TIMEOUT};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Admin, TopicMetadata};

const WARNINGS_MAX: usize = 10;

pub struct Request<'a> {
    pub session: Arc<Session>,
    pub output: &'a Output,
    sessions: &'a Sessions,
    token: &'a str,
    body: &'a [u8],
    warnings: RefCell<Vec<String>>,
}

impl<'a> Request<'a> {
    pub fn new(
        sessions: &'a Sessions,
        token: &'a str,
        body: &'a [u8],
        output: &'a Output,
    ) -> Result<Self> {
        let session = sessions.find(token).ok_or_else(signed_out)?;
        Ok(Request { session, output, sessions, token, body, warnings: RefCell::default() })
    }

    pub fn respond(&self, handler: fn(&Request<'_>) -> Result<Value>) -> Result<()> {
        self.send(handler(self)?)
    }

    /// Sends an object, with the warnings so far.
    pub fn send(&self, mut object: Value) -> Result<()> {
        object["warnings"] = json!(self.warnings());
        self.output.json(&object)
    }

    /// Fails once the request is cancelled or its session has ended. Every long loop calls it.
    pub fn check_active(&self) -> Result<()> {
        self.sessions.find(self.token).ok_or_else(signed_out)?;
        self.output.check_open()
    }

    pub fn args<T: DeserializeOwned>(&self) -> Result<T> {
        parse(self.body)
    }

    /// The argument `name`.
    pub fn name(&self) -> Result<String> {
        #[derive(Deserialize)]
        struct Named {
            name: String,
        }
        self.args().map(|Named { name }| name)
    }

    pub fn admin(&self) -> &Admin {
        &self.session.admin
    }

    pub fn options(&self) -> &Options {
        &self.sessions.options
    }

    pub fn warnings(&self) -> Vec<String> {
        self.warnings.borrow().clone()
    }

    pub fn warn(&self, warning: String) {
        let mut all = self.warnings.borrow_mut();
        if all.len() < WARNINGS_MAX && !all.contains(&warning) {
            all.push(warning);
        }
    }

    /// For a part that a view can do without: its error becomes a warning.
    pub fn optional<T>(&self, what: &str, result: Result<T>) -> Option<T> {
        let warn = |e: Error| {
            let why = match e.code {
                Code::CLUSTER_AUTHORIZATION_FAILED => "you may not describe the cluster",
                _ => e.message(),
            };
            self.warn(format!("{what} are unavailable: {why}"));
        };
        result.map_err(warn).ok()
    }

    /// The items of a request to all brokers, with a warning if some failed.
    pub fn partial<T>(&self, what: &str, (items, mut errors): (Vec<T>, Vec<Error>)) -> Vec<T> {
        self.optional(what, errors.pop().map_or(Ok(()), Err));
        items
    }

    pub fn topic(&self, name: &str) -> Result<TopicMetadata> {
        describe_topic(self.admin(), name)
    }

    pub fn check_readable(&self, topic: &str) -> Result<()> {
        self.session.names.topics.check_exists_readable(topic)
    }
}

fn describe_topic(admin: &Admin, name: &str) -> Result<TopicMetadata> {
    let topic = admin.describe_topics(&[name], TIMEOUT)?.pop().ok_or_else(no_result)?;
    match &topic.error {
        Some(e) => Err(Error::new(e.code, format!("topic {name}: {}", e.message()))),
        None => Ok(topic),
    }
}

pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    serde_json::from_slice(body).map_err(|e| Error::invalid_arg(format!("invalid request: {e}")))
}

/// The outcome of an admin call for one item.
pub fn single<K, T>(outcomes: Result<Vec<(K, Result<T>)>>) -> Result<T> {
    outcomes?.pop().ok_or_else(no_result)?.1
}

fn no_result() -> Error {
    Error::new(Code::BAD_MSG, "the broker's response has no result")
}

fn signed_out() -> Error {
    Error::new(Code::AUTHENTICATION, "you are not signed in")
}
