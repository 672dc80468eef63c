//! How the ways of logging in read their properties, without knowing `config`, which asks them.

/// The properties as `config` has them.
pub(crate) trait PropertySource {
    /// The value, or the default.
    fn text(&self, name: &str) -> String;
    fn non_empty(&self, name: &str) -> Option<String> {
        Some(self.text(name)).filter(|v| !v.is_empty())
    }
}
