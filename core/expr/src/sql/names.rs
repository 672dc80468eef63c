//! The rules for names and ordinals that both engines share.
//!
//! A name matches exactly, or else ignoring case. So names keep the case of their topics and JSON
//! fields, and a query need not repeat it.

use wellhead_base::error::Cause;
use wellhead_base::{Error, Result, SqlState};

/// The positions of the exact matches or, without one, of the case-insensitive matches.
pub fn matching<'a>(name: &str, among: impl Iterator<Item = &'a str>) -> Vec<usize> {
    let lower = name.to_lowercase();
    let alike: Vec<_> = among.enumerate().filter(|(_, n)| n.to_lowercase() == lower).collect();
    let exact = alike.iter().any(|(_, n)| *n == name);
    alike.into_iter().filter(|(_, n)| !exact || *n == name).map(|(i, _)| i).collect()
}

/// The position of the only match.
pub fn find<'a>(name: &str, among: impl Iterator<Item = &'a str>) -> Option<usize> {
    if let [one] = matching(name, among)[..] { Some(one) } else { None }
}

/// The select item that an integer in GROUP BY refers to.
pub fn ordinal<T>(position: i64, items: &[T]) -> Result<&T> {
    let item = usize::try_from(position).ok().and_then(|p| items.get(p.checked_sub(1)?));
    item.ok_or_else(|| {
        Error::sql(
            SqlState::InvalidColumnReference,
            format!(
                "GROUP BY {position} is not a position in the select list, which has {} column(s)",
                items.len()
            ),
        )
        .with_cause(Cause::InvalidGroupKey)
    })
}

/// Lists names for an error message, abbreviating a long list.
pub fn listed<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    const MANY: usize = 12;
    let more = names.len().saturating_sub(MANY);
    let first = names.take(MANY).collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_counts_only_where_it_must() {
        let names = ["id", "Id", "amount", "Größe"];
        for (name, want) in [
            ("id", Some(0)),
            ("Id", Some(1)),
            ("ID", None),
            ("Amount", Some(2)),
            ("GRÖSSE", None),
            ("größe", Some(3)),
            ("x", None),
        ] {
            assert_eq!(find(name, names.iter().copied()), want, "{name}");
        }
    }

    #[test]
    fn a_long_list_is_cut() {
        let names: Vec<String> = (0..20).map(|i| i.to_string()).collect();
        assert_eq!(
            listed(names.iter().map(String::as_str)),
            "0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11 and 8 more"
        );
        assert_eq!(listed(["a", "b"].into_iter()), "a, b");
    }
}
