//! Excludes the metadata columns from `*`.

use super::from::{Relation, RelationInfo, relations};
use crate::walk::AstVisitor;
use sqlparser::ast::{
    ExcludeSelectItem, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind,
    WildcardAdditionalOptions,
};
use std::ops::ControlFlow;
use wellhead_base::Error;
use wellhead_streams::expr::PSEUDO;

pub struct WildcardExpander<'a> {
    pub known: &'a dyn Fn(&str) -> Option<RelationInfo>,
    pub ctes: &'a [String],
}
impl AstVisitor for WildcardExpander<'_> {
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        let relations = relations(s, self.known, self.ctes);
        let tables: usize = s.from.iter().map(|from| 1 + from.joins.len()).sum();
        if relations.iter().all(|r| r.known.is_none()) {
            return ControlFlow::Continue(());
        }
        let mut items = Vec::new();
        for item in std::mem::take(&mut s.projection) {
            let plain = item == SelectItem::Wildcard(WildcardAdditionalOptions::default());
            if plain && relations.len() == tables {
                items.extend(relations.iter().map(all_of));
            } else {
                items.push(item);
            }
        }
        for item in &mut items {
            match item {
                SelectItem::Wildcard(options) => exclude_metadata(options),
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(of),
                    options,
                ) => {
                    let of = of.0.last().and_then(|part| part.as_ident()).map(|i| &i.value);
                    if relations.iter().any(|r| r.known.is_some() && Some(&r.qualifier.value) == of)
                    {
                        exclude_metadata(options);
                    }
                }
                _ => {}
            }
        }
        s.projection = items;
        ControlFlow::Continue(())
    }
}

fn all_of(relation: &Relation) -> SelectItem {
    let name = ObjectName::from(vec![relation.qualifier.clone()]);
    SelectItem::QualifiedWildcard(
        SelectItemQualifiedWildcardKind::ObjectName(name),
        WildcardAdditionalOptions::default(),
    )
}

/// Adds the metadata columns to those that the query excludes itself.
fn exclude_metadata(options: &mut WildcardAdditionalOptions) {
    let mut names = match options.opt_exclude.take() {
        None => Vec::new(),
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
    };
    let except = options.opt_except.take().into_iter();
    let except = except.flat_map(|e| std::iter::once(e.first_element).chain(e.additional_elements));
    for name in except.chain(PSEUDO.iter().map(|(name, _)| Ident::new(*name))) {
        let name = ObjectName::from(vec![name]);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    options.opt_exclude = Some(ExcludeSelectItem::Multiple(names));
}
