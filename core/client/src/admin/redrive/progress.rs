//! Which dead letters of one partition a group has redriven.
//!
//! The group's checkpoint covers all source topics. A redrive of one source moves it until it must
//! leave another's letter behind, and from there on moves a checkpoint of that source.

use std::collections::HashMap;

pub(super) struct Progress<'a> {
    checkpoints: &'a HashMap<Vec<u8>, i64>,
    group_key: String,
    /// None selects all sources.
    source: Option<&'a str>,
    has_skipped: bool,
}

impl<'a> Progress<'a> {
    pub fn new(
        checkpoints: &'a HashMap<Vec<u8>, i64>,
        group_key: String,
        source: Option<&'a str>,
    ) -> Self {
        let mut this = Self { checkpoints, group_key, source, has_skipped: false };
        this.has_skipped = this.checkpoint(source) > this.checkpoint(None);
        this
    }

    pub fn start_offset(&self) -> i64 {
        self.checkpoint(None).max(self.checkpoint(self.source))
    }

    /// Whether to redrive the letter at `offset`, which comes from the topic `source`.
    pub fn selects(&mut self, source: &str, offset: i64) -> bool {
        if offset < self.checkpoint(Some(source)) {
            return false;
        }
        let is_selected = self.source.is_none_or(|selected| selected == source);
        self.has_skipped |= !is_selected;
        is_selected
    }

    /// The key of the next checkpoint.
    pub fn key(&self) -> String {
        self.key_of(self.source.filter(|_| self.has_skipped))
    }

    fn checkpoint(&self, source: Option<&str>) -> i64 {
        self.checkpoints.get(self.key_of(source).as_bytes()).copied().unwrap_or(0)
    }

    fn key_of(&self, source: Option<&str>) -> String {
        source.map_or_else(|| self.group_key.clone(), |topic| format!("{topic}:{}", self.group_key))
    }
}
