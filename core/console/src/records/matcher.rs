//! Selects the records that have a search's key, contain its text and pass its SQL filter.

use super::decode::{Decoder, Formats, Payload};
use super::escapes::unescape;
use super::filter::Filter;
use crate::request::Request;
use regex::bytes::{Regex, RegexBuilder};
use serde::Deserialize;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Error, Result};
use wellhead_client::RecordSet;

const TEXT_CHARS_MAX: usize = 1_000;

#[derive(Deserialize)]
struct Args {
    key: Option<String>,
    text: Option<String>,
    filter: Option<String>,
}

pub struct Matcher {
    pub keys: Decoder,
    pub values: Decoder,
    key: Option<String>,
    /// The bytes that `key` denotes, however they are displayed.
    key_bytes: Vec<Vec<u8>>,
    text: Option<Regex>,
    filter: Option<Filter>,
}

impl Matcher {
    pub fn new(request: &Request<'_>, topic: &str) -> Result<Matcher> {
        let Args { key, text, filter } = request.args()?;
        let (keys, values) = request.args::<Formats>()?.decoders(&request.session, topic)?;
        Ok(Matcher {
            key_bytes: key.iter().flat_map(|key| keys.parse(key)).collect(),
            text: text.as_deref().map(text_pattern).transpose()?,
            filter: filter.map(|text| Filter::new(&text, SystemClock::default().wall_ms())),
            key,
            keys,
            values,
        })
    }

    /// Every record key that can match. None if they cannot be listed.
    pub fn possible_keys(&self) -> Option<Vec<Vec<u8>>> {
        self.keys.encodings(self.key.as_ref()?)
    }

    pub fn reads_values(&self) -> bool {
        self.text.is_some() || self.filter.is_some()
    }

    /// The indexes of the matching records.
    pub fn select(&mut self, set: &RecordSet) -> Result<Vec<usize>> {
        let keys: Vec<_> = set.keys().map(|key| Some(self.keys.decode(key?))).collect();
        let mut matches: Vec<usize> = (0..set.len()).collect();
        if let Some(wanted) = &self.key {
            let is_wanted = |key: &Payload<'_>| {
                key.text == *wanted || self.key_bytes.iter().any(|bytes| bytes == key.raw)
            };
            matches.retain(|i| keys[*i].as_ref().is_some_and(is_wanted));
        }
        if matches.is_empty() || !self.reads_values() {
            return Ok(matches);
        }
        let values: Vec<_> = set.values().map(|value| Some(self.values.decode(value?))).collect();
        if let Some(filter) = &mut self.filter {
            let verdicts = filter.evaluate(set, &keys, &values, &self.values)?;
            matches.retain(|i| verdicts[*i]);
        }
        if let Some(pattern) = &self.text {
            matches.retain(|i| {
                let headers = set.get(*i).into_iter().flat_map(|record| record.headers());
                keys[*i].iter().chain(&values[*i]).any(|payload| contains(payload, pattern))
                    || headers.filter_map(|(_, value)| value).any(|value| pattern.is_match(value))
            });
        }
        Ok(matches)
    }

    /// Warns of the reasons why records may have been missed so far.
    pub fn warn(&self, request: &Request<'_>) {
        let problems = self.keys.problem.iter().chain(&self.values.problem).cloned();
        for warning in problems.chain(self.filter.iter().flat_map(Filter::warnings)) {
            request.warn(warning);
        }
    }

    /// Reports what is only known at the end of a scan.
    pub fn finish(&self, request: &Request<'_>) -> Result<()> {
        self.filter.iter().try_for_each(Filter::check)?;
        for field in self.filter.iter().flat_map(Filter::unseen_fields) {
            request.warn(format!(
                "No scanned record has the JSON field {field}. The whole key and value are _key \
                 and _value, and text needs 'single quotes'"
            ));
        }
        self.warn(request);
        Ok(())
    }
}

fn text_pattern(text: &str) -> Result<Regex> {
    if text.chars().count() > TEXT_CHARS_MAX {
        let why = format!("the search text is longer than {TEXT_CHARS_MAX} characters");
        return Err(Error::invalid_arg(why));
    }
    let pattern = RegexBuilder::new(&regex::escape(text)).case_insensitive(true).build();
    pattern.map_err(|e| Error::invalid_arg(format!("cannot search for this text: {e}")))
}

fn contains(payload: &Payload<'_>, pattern: &Regex) -> bool {
    let is_in = |text: Option<String>| text.is_some_and(|text| pattern.is_match(text.as_bytes()));
    if payload.is_binary() {
        pattern.is_match(payload.raw) || is_in(payload.guess())
    } else {
        pattern.is_match(payload.text.as_bytes()) || is_in(unescape(&payload.text, |_| true))
    }
}
