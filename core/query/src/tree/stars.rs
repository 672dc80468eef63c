//! `*` in a question that also names the columns that every record has.

use super::from::{Known, Relation, relations};
use crate::walk::Look;
use sqlparser::ast::{
    ExcludeSelectItem, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind,
    WildcardAdditionalOptions,
};
use std::ops::ControlFlow;
use wellhead_base::Error;
use wellhead_streams::expr::PSEUDO;

/// Makes `*` mean the declared columns, where those of every record are there too.
pub struct Stars<'a> {
    pub known: &'a dyn Fn(&str) -> Option<Known>,
    pub ctes: &'a [String],
}
impl Look for Stars<'_> {
    fn pre_visit_select(&mut self, s: &mut Select) -> ControlFlow<Error> {
        let relations = relations(s, self.known, self.ctes);
        let but = || {
            ExcludeSelectItem::Multiple(
                PSEUDO.iter().map(|(n, _)| ObjectName::from(vec![Ident::new(*n)])).collect(),
            )
        };
        let of = |r: &Relation| {
            let opt_exclude = r.known.is_some().then(but);
            let name = ObjectName::from(vec![r.shown.clone()]);
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                WildcardAdditionalOptions { opt_exclude, ..WildcardAdditionalOptions::default() },
            )
        };
        let mut items = Vec::new();
        for item in std::mem::take(&mut s.projection) {
            match item {
                SelectItem::Wildcard(o) if o.opt_exclude.is_none() && o.opt_except.is_none() => {
                    items.extend(relations.iter().map(of));
                }
                // What USING put there leaves out more than those of every record.
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(n),
                    mut o,
                ) if o.opt_exclude.is_some() => {
                    let topic = relations.iter().any(|r| {
                        r.known.is_some()
                            && n.0
                                .last()
                                .and_then(|p| p.as_ident())
                                .is_some_and(|i| i.value == r.shown.value)
                    });
                    if let (
                        true,
                        Some(ExcludeSelectItem::Multiple(names)),
                        ExcludeSelectItem::Multiple(more),
                    ) = (topic, &mut o.opt_exclude, but())
                    {
                        names.extend(more);
                    }
                    items.push(SelectItem::QualifiedWildcard(
                        SelectItemQualifiedWildcardKind::ObjectName(n),
                        o,
                    ));
                }
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(n),
                    o,
                ) if o.opt_exclude.is_none() => {
                    match relations.iter().find(|r| {
                        n.0.last()
                            .and_then(|p| p.as_ident())
                            .is_some_and(|i| i.value == r.shown.value)
                    }) {
                        Some(r) => items.push(of(r)),
                        None => items.push(SelectItem::QualifiedWildcard(
                            SelectItemQualifiedWildcardKind::ObjectName(n),
                            o,
                        )),
                    }
                }
                other => items.push(other),
            }
        }
        s.projection = items;
        ControlFlow::Continue(())
    }
}
