//! Qualified subject names. `:.test:orders-value` is `orders-value` in the context `.test`; an
//! unqualified subject is in the default context, `.`.

/// The context of unqualified subjects.
pub const DEFAULT: &str = ".";
/// The context from which all others inherit settings.
pub const GLOBAL: &str = ".__GLOBAL";
/// A prefix that matches every context.
pub const ANY: &str = ":*:";

/// The context of a subject and its name there.
pub fn split(subject: &str) -> (&str, &str) {
    if let Some(rest) = subject.strip_prefix(":.") {
        let end = rest.find(':').unwrap_or(rest.len());
        return (&subject[1..end + 2], rest.get(end + 1..).unwrap_or(""));
    }
    subject.strip_prefix(ANY).map_or((DEFAULT, subject), |name| ("*", name))
}

pub fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// The prefix of every subject in a context.
pub fn prefix(context: &str) -> String {
    if context == DEFAULT { String::new() } else { format!(":{context}:") }
}

/// The canonical spelling, which omits the default context.
pub fn normalize(subject: &str) -> String {
    let (context, name) = split(subject);
    prefix(context) + name
}

/// Qualifies a referenced subject with its parent's context, unless it names its own.
pub fn resolve_reference(parent: &str, subject: &str) -> String {
    let (context, name) = split(subject);
    prefix(if context == DEFAULT { context_of(parent) } else { context }) + name
}

/// Whether `subjectPrefix` selects a subject. It selects in one context unless it names [`ANY`].
pub fn has_prefix(subject: &str, prefix: &str) -> bool {
    let ((context, name), (wanted, start)) = (split(subject), split(prefix));
    (context == wanted || prefix.starts_with(ANY)) && name.starts_with(start)
}

/// Converts the segment after `/contexts/` to a subject prefix; `None` if it is invalid.
pub fn of_path(context: &str) -> Option<String> {
    let bare = context.trim_prefix(':');
    let bare = bare.trim_suffix(':');
    let dot = if bare.starts_with('.') { "" } else { "." };
    (!bare.contains(':')).then(|| prefix(&format!("{dot}{bare}")))
}

/// Whether the subject may hold schemas or, with `settings`, a config and a mode.
pub fn is_valid(subject: &str, settings: bool) -> bool {
    let (context, name) = split(subject);
    let reserved = matches!(name, "__GLOBAL" | "__EMPTY");
    !subject.chars().any(char::is_control) && !reserved && (settings || context != GLOBAL)
}

/// Whether `scope` includes `subject`. A context prefix includes its subjects; the global context
/// and the empty scope include everything.
pub fn covers(scope: &str, subject: &str) -> bool {
    let (context, name) = split(scope);
    scope == subject
        || scope.is_empty()
        || name.is_empty() && (context == GLOBAL || context == context_of(subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qualified_subjects_are_split() {
        for (subject, context, name, normal_) in [
            ("a", ".", "a", "a"),
            ("", ".", "", ""),
            (":.:a", ".", "a", "a"),
            (":.c:a", ".c", "a", ":.c:a"),
            (":.c:", ".c", "", ":.c:"),
            (":.c", ".c", "", ":.c:"),
            (":.c:a:b", ".c", "a:b", ":.c:a:b"),
            (":*:a", "*", "a", ":*:a"),
            (":x:a", ".", ":x:a", ":x:a"),
        ] {
            assert_eq!(
                (split(subject), &*normalize(subject)),
                ((context, name), normal_),
                "{subject}"
            );
        }
        assert_eq!(resolve_reference(":.c:a", "b"), ":.c:b");
        assert_eq!(resolve_reference(":.c:a", ":.d:b"), ":.d:b");
        assert_eq!(resolve_reference("a", "b"), "b");
        assert_eq!(of_path("c").as_deref(), Some(":.c:"));
        assert_eq!(of_path(":.c:").as_deref(), Some(":.c:"));
        assert_eq!(of_path(".").as_deref(), Some(""));
        assert_eq!(of_path("a:b"), None);
        assert!(covers(":.c:", ":.c:a") && !covers(":.c:", "a") && covers("", ":.c:a"));
        assert!(
            is_valid("a", false) && !is_valid("a\n", false) && !is_valid(":.__GLOBAL:a", false)
        );
    }
}
