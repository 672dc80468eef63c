//! A subscription: topic names and patterns, minus `topic.blacklist`.

use regex_lite::Regex;
use wellhead_base::{Error, Result};

#[derive(Debug, Default)]
pub(super) struct Subscription {
    /// As the application gave them; one that begins with ^ is a pattern. Empty: not subscribed.
    pub topics: Vec<String>,
    patterns: Vec<Regex>,
    excluded: Vec<Regex>,
    /// Counts changes.
    pub version: u64,
}

impl Subscription {
    pub fn new(excluded: Vec<Regex>) -> Self {
        Self { excluded, ..Self::default() }
    }
    /// Replaces the topics. Fails on an invalid name or pattern.
    pub fn set(&mut self, topics: &[&str]) -> Result<()> {
        let mut patterns = Vec::new();
        for t in topics {
            if t.starts_with('^') {
                patterns.push(
                    Regex::new(t).map_err(|e| {
                        Error::invalid_arg(format!("invalid topic pattern {t}: {e}"))
                    })?,
                );
                continue;
            }
            check_topic_name(t)?;
            if self.excludes(t) {
                tracing::warn!("the subscribed topic {t} is not read: topic.blacklist matches it");
            }
        }
        (self.topics, self.patterns) = (topics.iter().map(|t| (*t).to_owned()).collect(), patterns);
        self.version += 1;
        Ok(())
    }
    fn excludes(&self, topic: &str) -> bool {
        self.excluded.iter().any(|p| p.is_match(topic))
    }
    pub fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }
    /// The topics that are named, without those that are excluded.
    pub fn named(&self) -> Vec<String> {
        let mut out: Vec<String> = self
            .topics
            .iter()
            .filter(|t| !t.starts_with('^') && !self.excludes(t))
            .cloned()
            .collect();
        out.sort();
        out.dedup();
        out
    }
    pub fn matches(&self, topic: &str) -> bool {
        (self.topics.iter().any(|t| t == topic) || self.patterns.iter().any(|p| p.is_match(topic)))
            && !self.excludes(topic)
    }
    /// The named topics, plus the existing topics that match a pattern.
    pub fn resolve<'t>(&self, existing: impl Iterator<Item = &'t str>) -> Vec<String> {
        let mut out = self.named();
        out.extend(
            existing
                .filter(|t| self.patterns.iter().any(|p| p.is_match(t)) && !self.excludes(t))
                .map(str::to_owned),
        );
        out.sort();
        out.dedup();
        out
    }
}

pub(crate) fn check_topic_name(name: &str) -> Result<()> {
    if wellhead_base::ids::topic_name_valid(name) {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "\"{name}\" is not a valid topic name: use 1 to 249 characters from a-z, A-Z, 0-9, '.', \
         '_' and '-'"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excluded_topics_match_neither_patterns_nor_names() {
        let mut s =
            Subscription::new(vec![Regex::new("-private$").unwrap(), Regex::new("^tmp").unwrap()]);
        s.set(&["^orders.*", "tmp-1", "b", "a", "a"]).unwrap();
        assert_eq!(
            s.resolve(["orders", "orders-private", "orders-private-2", "x"].into_iter()),
            ["a", "b", "orders", "orders-private-2"]
        );
        assert!(
            s.matches("orders")
                && s.matches("a")
                && !s.matches("orders-private")
                && !s.matches("tmp-1")
                && !s.matches("x")
        );
        assert_eq!(
            (s.named(), s.has_patterns(), s.version),
            (vec!["a".to_owned(), "b".to_owned()], true, 1)
        );
    }

    #[test]
    fn an_invalid_subscription_keeps_the_previous_one() {
        let mut s = Subscription::default();
        s.set(&["a"]).unwrap();
        for wrong in ["^(", "a b", "", &"x".repeat(250)] {
            assert!(s.set(&["b", wrong]).is_err(), "{wrong}");
        }
        assert_eq!((s.topics.clone(), s.version), (vec!["a".to_owned()], 1));
    }
}
