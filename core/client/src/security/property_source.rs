//! Lets the security modules read properties without depending on `config`, which uses them.

/// Read access to validated properties.
pub(crate) trait PropertySource {
    /// The value, or the default.
    fn text(&self, name: &str) -> String;
    fn non_empty(&self, name: &str) -> Option<String> {
        Some(self.text(name)).filter(|v| !v.is_empty())
    }
}
