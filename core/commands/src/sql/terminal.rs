//! Prints the result of one statement, and then its warnings.

use super::error::Outcome;
use super::print::{self, Rows};
use crate::fail::{CommandResult, Failure};
use crate::stderr::note;
use wellhead::Result;
use wellhead::streams::Chunk;
use wellhead_session::RowSink;

pub struct Terminal<'a> {
    json: bool,
    /// Learns whether the result is live. Returns false after Ctrl-C.
    poll: &'a mut dyn FnMut(bool) -> std::result::Result<bool, Failure>,
    rows: Option<Rows>,
    is_live: bool,
    pub is_empty_listing: bool,
    pub warnings: Vec<String>,
    /// It stops the query. It is kept apart from the query's error, because it has an exit code.
    failure: Option<Failure>,
}

impl<'a> Terminal<'a> {
    pub fn new(
        json: bool,
        poll: &'a mut dyn FnMut(bool) -> std::result::Result<bool, Failure>,
    ) -> Terminal<'a> {
        let (rows, is_live, is_empty_listing, warnings, failure) = Default::default();
        Terminal { json, poll, rows, is_live, is_empty_listing, warnings, failure }
    }

    pub fn finish(self) -> Outcome {
        self.failure.map_or(Ok(()), Err)?;
        self.rows.filter(|_| !self.is_live).map_or(Ok(()), Rows::finish)?;
        self.warnings.iter().for_each(note);
        Ok(())
    }

    fn record(&mut self, outcome: CommandResult) {
        self.failure = self.failure.take().or(outcome.err());
    }
}

impl RowSink for Terminal<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let rows = match &mut self.rows {
            Some(rows) => rows,
            none => none.insert(Rows::new(&chunk.schema, self.json)?),
        };
        let printed = rows.more(chunk, u64::MAX);
        self.record(printed);
        Ok(())
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.record(print::plan(self.json, &text));
        Ok(())
    }

    fn warnings(&mut self, warnings: Vec<String>) {
        self.warnings = warnings;
    }

    fn wants_more(&mut self) -> bool {
        let flushed = self.rows.as_mut().filter(|_| self.is_live).map_or(Ok(()), Rows::flush);
        let polled = flushed.and_then(|()| (self.poll)(self.is_live));
        let keeps_running = matches!(polled, Ok(true));
        self.record(polled.map(drop));
        keeps_running && self.failure.is_none()
    }

    fn set_live(&mut self, _is_table: bool) {
        self.is_live = true;
    }

    fn listing(&mut self, titles: [&str; 2], rows: Vec<(String, String)>) -> Result<()> {
        self.is_empty_listing = rows.is_empty();
        let [first, second] = titles.map(str::to_uppercase);
        let rows: Vec<_> = rows.into_iter().map(|(name, detail)| vec![name, detail]).collect();
        self.record(print::list(self.json, &[&first, &second], &rows));
        Ok(())
    }
}
