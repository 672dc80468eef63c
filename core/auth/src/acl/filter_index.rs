//! Matches a batch of filters without comparing each with every ACL.

use super::{ANY, Acl, Acls, Filter, Pattern, PatternFilter};
use crate::host::canonical;
use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use wellhead_base::TopicId;

/// An inverted index from each field's values to the ACLs, for one request.
pub struct FilterIndex<'a> {
    postings: HashMap<Term<'a>, Vec<(TopicId, &'a Acl)>>,
    prefix_lengths: BTreeSet<usize>,
}

#[derive(PartialEq, Eq, Hash)]
enum Term<'a> {
    Any,
    Name(Pattern, &'a str),
    Principal(&'a str),
    Host(Cow<'a, str>),
}

impl<'a> FilterIndex<'a> {
    pub fn new(acls: &'a Acls) -> Self {
        let mut index = Self { postings: HashMap::new(), prefix_lengths: BTreeSet::new() };
        for (id, acl) in acls.iter() {
            let (name, host) =
                (Term::Name(acl.pattern, &acl.name), Term::Host(canonical(&acl.host)));
            for term in [Term::Any, name, Term::Principal(&acl.principal), host] {
                index.postings.entry(term).or_default().push((id, acl));
            }
            index
                .prefix_lengths
                .extend((acl.pattern == Pattern::Prefixed).then_some(acl.name.len()));
        }
        index
    }

    pub fn matching(&self, filter: &'a Filter) -> Vec<(TopicId, &'a Acl)> {
        self.candidates(filter)
            .into_iter()
            .flatten()
            .filter(|(_, acl)| filter.matches(acl))
            .copied()
            .collect()
    }

    /// The posting lists of the filter's most selective field.
    fn candidates(&self, filter: &'a Filter) -> Vec<&[(TopicId, &'a Acl)]> {
        let fields = [
            Some(vec![Term::Any]),
            filter.name.as_deref().map(|name| self.name_terms(name, filter.patterns)),
            filter.principal.as_deref().map(|principal| vec![Term::Principal(principal)]),
            filter.host.as_deref().map(|host| vec![Term::Host(canonical(host))]),
        ];
        let lists = fields.into_iter().flatten().map(|terms| {
            terms.iter().filter_map(|term| Some(&self.postings.get(term)?[..])).collect::<Vec<_>>()
        });
        lists
            .min_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>())
            .unwrap_or_default()
    }

    fn name_terms(&self, name: &'a str, patterns: PatternFilter) -> Vec<Term<'a>> {
        let mut terms =
            vec![Term::Name(Pattern::Literal, name), Term::Name(Pattern::Prefixed, name)];
        if patterns == PatternFilter::Match {
            terms.extend((name != ANY).then_some(Term::Name(Pattern::Literal, ANY)));
            let prefixes = self.prefix_lengths.range(..name.len()).filter_map(|n| name.get(..*n));
            terms.extend(prefixes.map(|prefix| Term::Name(Pattern::Prefixed, prefix)));
        }
        terms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Kind, Operation, Permission};

    #[test]
    fn a_filter_on_one_field_visits_only_its_matches() {
        let (mut acls, names) = (Acls::default(), ["*", "a", "ab", "äb", "b"]);
        for i in 0..210u8 {
            let acl = Acl {
                kind: Kind::Topic,
                name: names[usize::from(i % 5)].into(),
                pattern: [Pattern::Literal, Pattern::Prefixed][usize::from(i % 2)],
                principal: format!("User:{}", i % 7),
                host: format!("::{}", i % 3),
                operation: Operation::Read,
                permission: Permission::Allow,
            };
            acls.add(TopicId([i; 16]), acl);
        }

        let any = Filter {
            kind: None,
            name: None,
            patterns: PatternFilter::Any,
            principal: None,
            host: None,
            operation: None,
            permission: None,
        };
        let mut filters = vec![
            any.clone(),
            Filter { principal: Some("User:3".into()), ..any.clone() },
            Filter { host: Some("0::2".into()), ..any.clone() },
        ];
        for patterns in [PatternFilter::Any, PatternFilter::Match] {
            filters.extend(names.map(|name| Filter {
                name: Some(name.into()),
                patterns,
                ..any.clone()
            }));
        }

        let index = FilterIndex::new(&acls);
        for filter in &filters {
            let mut visited = index.candidates(filter).concat();
            visited.sort();
            let expected: Vec<_> = acls.iter().filter(|(_, acl)| filter.matches(acl)).collect();
            assert_eq!(visited, expected, "{filter:?}");
        }
    }
}
