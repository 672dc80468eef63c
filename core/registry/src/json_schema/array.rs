//! Compatibility of array schemas: tuple items, additional items and size limits.

use super::check::Checker;
use super::{Additional, Array, JsonSchema, NodeId, Shape};

/// What an array allows after its tuple items.
enum ContentModel {
    Open,
    Of(NodeId),
    Closed,
}

impl Array {
    fn model(&self, schema: &JsonSchema) -> ContentModel {
        let unevaluated = self.unevaluated.map(|u| (u, &schema.node(u).shape));
        match (self.additional, unevaluated) {
            (Additional::Open, None | Some((_, Shape::Any))) => ContentModel::Open,
            (Additional::Open, Some((id, shape))) if !matches!(shape, Shape::Nothing) => {
                ContentModel::Of(id)
            }
            (Additional::Of(id), _) => ContentModel::Of(id),
            _ => ContentModel::Closed,
        }
    }
}

impl Checker<'_> {
    pub(super) fn arrays(&mut self, was: &Array, is: &Array, negated: bool) {
        self.within("items", |c| c.optional_nodes(was.items, is.items, negated));
        self.tuple_items(was, is, negated);
        self.within("additionalItems", |c| match (was.additional, is.additional) {
            (Additional::Open | Additional::Of(_), Additional::Closed) => {
                c.report("ADDITIONAL_ITEMS_REMOVED");
            }
            (Additional::Open, Additional::Of(_)) => c.report("ADDITIONAL_ITEMS_NARROWED"),
            (Additional::Of(was), Additional::Of(is)) => c.nodes(was, is, negated),
            _ => {}
        });
        self.within("unevaluatedItems", |c| {
            c.unevaluated(
                was.unevaluated,
                is.unevaluated,
                negated,
                ["UNEVALUATED_ITEMS_REMOVED", "UNEVALUATED_ITEMS_NARROWED"],
            );
        });
        let ([least, most], [new_least, new_most]) = (was.size, is.size);
        self.limit("maxItems", most, new_most, ["MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"]);
        self.limit("minItems", least, new_least, ["MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"]);
        if is.unique && !was.unique {
            self.report_at("uniqueItems", "UNIQUE_ITEMS_ADDED");
        }
        let ([least, most], [new_least, new_most]) = (was.contains, is.contains);
        self.limit("maxContains", most, new_most, ["MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"]);
        self.limit(
            "minContains",
            least,
            new_least,
            ["MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"],
        );
    }

    fn tuple_items(&mut self, was: &Array, is: &Array, negated: bool) {
        let (from, to) = self.schemas(negated);
        for i in 0..was.prefix_items.len().max(is.prefix_items.len()) {
            self.within(&format!("items/{i}"), |c| {
                match (was.prefix_items.get(i), is.prefix_items.get(i)) {
                    (Some(old), Some(new)) => c.nodes(*old, *new, negated),
                    (Some(old), None) => match is.model(to) {
                        ContentModel::Open => {}
                        ContentModel::Of(rest) => {
                            let incompatibilities = c.capture(|c| c.nodes(*old, rest, negated));
                            if !incompatibilities.is_empty() {
                                c.found.extend(incompatibilities);
                                c.report(
                                    "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                                );
                            }
                        }
                        ContentModel::Closed if matches!(from.node(*old).shape, Shape::Nothing) => {
                        }
                        ContentModel::Closed => c.report("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
                    },
                    (None, Some(new)) => match was.model(from) {
                        ContentModel::Open if matches!(to.node(*new).shape, Shape::Any) => {}
                        ContentModel::Open => c.report("ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
                        ContentModel::Of(rest) => {
                            let incompatibilities = c.capture(|c| c.nodes(rest, *new, negated));
                            if !incompatibilities.is_empty() {
                                c.found.extend(incompatibilities);
                                c.report("ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
                            }
                        }
                        ContentModel::Closed => {}
                    },
                    (None, None) => {}
                }
            });
        }
    }
}
