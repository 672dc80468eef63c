//! What a name means, of a stream, a table or a column: what is called exactly so, quoted or not;
//! else the only one that is equal but for case. So names keep the case that topics and members of
//! JSON have, and nobody has to type it.

/// The place of what is called so. None: there is none, or there are several of which no one is
/// meant.
pub fn find<'a>(name: &str, among: impl Iterator<Item = &'a str> + Clone) -> Option<usize> {
    among.clone().position(|n| n == name).or_else(|| {
        let lower = name.to_lowercase();
        let mut alike = among.enumerate().filter(|(_, n)| n.to_lowercase() == lower);
        let first = alike.next()?.0;
        alike.next().is_none().then_some(first)
    })
}

/// Names for a message: all of a few, the first of many.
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
