//! Excludes the metadata columns from `*`.

use super::from::{RelationInfo, factors, qualifier, relations};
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
        if relations.iter().all(|r| r.known.is_none()) {
            return ControlFlow::Continue(());
        }
        expand_wildcards(s);
        for topic in relations.iter().filter(|r| r.known.is_some()) {
            exclude_from(s, Some(&topic.qualifier), &PSEUDO.map(|(name, _)| Ident::new(name)));
        }
        ControlFlow::Continue(())
    }
}

/// Replaces a plain `*` with `a.*, b.*`, if every item of FROM has a name.
pub fn expand_wildcards(s: &mut Select) {
    let Some(names) = factors(s).map(qualifier).collect::<Option<Vec<_>>>() else { return };
    for item in std::mem::take(&mut s.projection) {
        if item == SelectItem::Wildcard(WildcardAdditionalOptions::default()) {
            s.projection.extend(names.iter().map(all_of));
        } else {
            s.projection.push(item);
        }
    }
}

/// The `a` of `a.*`.
pub fn wildcard_qualifier(item: &SelectItem) -> Option<&String> {
    let SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(of), _) = item
    else {
        return None;
    };
    Some(&of.0.last()?.as_ident()?.value)
}

/// Excludes columns of one FROM item from the wildcards that cover it.
pub fn exclude_from(s: &mut Select, of: Option<&Ident>, columns: &[Ident]) {
    for item in &mut s.projection {
        let covers =
            wildcard_qualifier(item).is_none_or(|name| of.is_some_and(|of| of.value == *name));
        if let (true, SelectItem::Wildcard(options) | SelectItem::QualifiedWildcard(_, options)) =
            (covers, item)
        {
            exclude(options, columns);
        }
    }
}

fn all_of(qualifier: &Ident) -> SelectItem {
    SelectItem::QualifiedWildcard(
        SelectItemQualifiedWildcardKind::ObjectName(ObjectName::from(vec![qualifier.clone()])),
        WildcardAdditionalOptions::default(),
    )
}

/// Adds columns to those that the query excludes itself.
fn exclude(options: &mut WildcardAdditionalOptions, columns: &[Ident]) {
    let mut names = match options.opt_exclude.take() {
        None => Vec::new(),
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
    };
    let except = options.opt_except.take().into_iter();
    let except = except.flat_map(|e| std::iter::once(e.first_element).chain(e.additional_elements));
    for name in except.chain(columns.iter().cloned()) {
        let name = ObjectName::from(vec![name]);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    options.opt_exclude = Some(ExcludeSelectItem::Multiple(names));
}
