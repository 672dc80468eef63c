//! A builder for configuration properties. They are validated in `props`.

/// Configuration properties by name, for a broker, a client or a streams application.
///
/// ```
/// let properties = wellhead_base::Properties::new()
///     .set("bootstrap.servers", "127.0.0.1:9092")
///     .set("linger.ms", 5);
/// assert_eq!(properties.get("linger.ms"), Some("5"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties(Vec<(String, String)>);

impl Properties {
    pub fn new() -> Self {
        Self::default()
    }
    /// Sets a property, replacing any earlier value.
    #[must_use]
    pub fn set(mut self, name: impl Into<String>, value: impl ToString) -> Self {
        let (name, value) = (name.into(), value.to_string());
        match self.0.iter_mut().find(|p| p.0 == name) {
            Some(p) => p.1 = value,
            None => self.0.push((name, value)),
        }
        self
    }
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|p| p.0 == name).map(|p| p.1.as_str())
    }
    /// Names and values, in insertion order.
    pub fn iter(&self) -> <&Self as IntoIterator>::IntoIter {
        self.into_iter()
    }
}

impl IntoIterator for Properties {
    type Item = (String, String);
    type IntoIter = std::vec::IntoIter<(String, String)>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Properties {
    type Item = (&'a str, &'a str);
    type IntoIter = std::iter::Map<
        std::slice::Iter<'a, (String, String)>,
        fn(&'a (String, String)) -> (&'a str, &'a str),
    >;
    fn into_iter(self) -> Self::IntoIter {
        self.0.iter().map(|(name, value)| (name, value))
    }
}

impl<K: Into<String>, V: ToString> FromIterator<(K, V)> for Properties {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(pairs: T) -> Self {
        pairs.into_iter().fold(Self::new(), |all, (name, value)| all.set(name, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_of_a_name_is_its_value() {
        let p = Properties::new().set("a", 1).set("b", true).set("a", "x");
        assert_eq!((&p).into_iter().collect::<Vec<_>>(), [("a", "x"), ("b", "true")]);
        assert_eq!(p, [("b", "true"), ("a", "x")].into_iter().rev().collect());
        assert_eq!(p.get("c"), None);
        assert_eq!(p.into_iter().count(), 2);
    }
}
