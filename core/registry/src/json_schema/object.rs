//! Compatibility of object schemas. A content model is open if it allows any undeclared property,
//! closed if it allows none, and otherwise partially open.

use super::check::Checker;
use super::{Additional, JsonSchema, NodeId, Object, Shape};
use crate::budget::Budget;

/// What an object allows for undeclared properties.
enum ContentModel {
    Open,
    /// They must match this schema.
    Of(NodeId),
    Closed,
}

impl Object {
    /// What an unnamed property may be. A pattern that cannot be evaluated may or may not match, so
    /// it adds a model, and a change has to be compatible with each.
    fn models(&self, schema: &JsonSchema, name: &str, budget: &Budget) -> Vec<ContentModel> {
        let mut models = Vec::new();
        for (pattern, id) in self.patterns.iter().take_while(|_| budget.spend(1).is_ok()) {
            let matches = pattern.matches(name, budget);
            if matches != Some(false) {
                models.push(ContentModel::Of(*id));
            }
            if matches == Some(true) {
                return models;
            }
        }
        models.push(
            match (self.additional, self.unevaluated.map(|u| (u, &schema.node(u).shape))) {
                (Additional::Open, None | Some((_, Shape::Any))) if self.patterns.is_empty() => {
                    ContentModel::Open
                }
                (Additional::Of(id), _) => ContentModel::Of(id),
                (Additional::Open, Some((id, shape)))
                    if !matches!(shape, Shape::Nothing | Shape::Any) =>
                {
                    ContentModel::Of(id)
                }
                _ => ContentModel::Closed,
            },
        );
        models
    }
}

impl Checker<'_> {
    pub(super) fn objects(&mut self, was: &Object, is: &Object, negated: bool) {
        self.within("properties", |c| c.properties(was, is, negated));
        self.within("required", |c| c.required(was, is, negated));
        self.within("dependencies", |c| c.dependencies(was, is, negated));
        self.within("additionalProperties", |c| match (was.additional, is.additional) {
            (Additional::Open | Additional::Of(_), Additional::Closed) => {
                c.report("ADDITIONAL_PROPERTIES_REMOVED");
            }
            (Additional::Open, Additional::Of(_)) => c.report("ADDITIONAL_PROPERTIES_NARROWED"),
            (Additional::Of(was), Additional::Of(is)) => c.nodes(was, is, negated),
            _ => {}
        });
        self.within("unevaluatedProperties", |c| {
            c.unevaluated(
                was.unevaluated,
                is.unevaluated,
                negated,
                ["UNEVALUATED_PROPERTIES_REMOVED", "UNEVALUATED_PROPERTIES_NARROWED"],
            );
        });
        let ([least, most], [new_least, new_most]) = (was.size, is.size);
        self.limit(
            "maxProperties",
            most,
            new_most,
            ["MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"],
        );
        self.limit(
            "minProperties",
            least,
            new_least,
            ["MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"],
        );
    }

    /// Reports `kinds[0]` if unevaluated values became forbidden, and `kinds[1]` if they were
    /// narrowed.
    pub(super) fn unevaluated(
        &mut self,
        was: Option<NodeId>,
        is: Option<NodeId>,
        negated: bool,
        kinds: [&'static str; 2],
    ) {
        let (from, to) = self.schemas(negated);
        let nothing = |s: &JsonSchema, id: NodeId| matches!(s.node(id).shape, Shape::Nothing);
        let any = |s: &JsonSchema, id: NodeId| matches!(s.node(id).shape, Shape::Any);
        match (was, is) {
            (_, None) => {}
            (None, Some(is)) => self.report(if nothing(to, is) { kinds[0] } else { kinds[1] }),
            (Some(was), Some(_)) if nothing(from, was) => {}
            (Some(_), Some(is)) if nothing(to, is) => self.report(kinds[0]),
            (Some(_), Some(is)) if any(to, is) => {}
            (Some(was), Some(_)) if any(from, was) => self.report(kinds[1]),
            (Some(was), Some(is)) => self.nodes(was, is, negated),
        }
    }

    fn properties(&mut self, was: &Object, is: &Object, negated: bool) {
        let (from, to) = self.schemas(negated);
        for (name, old) in &was.properties {
            if let Some(new) = is.properties.get(name) {
                self.within(name, |c| c.nodes(*old, *new, negated));
                continue;
            }
            for model in is.models(to, name, self.budget) {
                self.within(name, |c| match model {
                    ContentModel::Open => {}
                    ContentModel::Of(rest) => {
                        let incompatibilities = c.capture(|c| c.nodes(*old, rest, negated));
                        if !incompatibilities.is_empty() {
                            c.found.extend(incompatibilities);
                            c.report(
                                "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                            );
                        }
                    }
                    ContentModel::Closed => {
                        if !matches!(from.node(*old).shape, Shape::Nothing) {
                            c.report("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL");
                        }
                    }
                });
            }
        }

        for (name, new) in is.properties.iter().filter(|(n, _)| !was.properties.contains_key(*n)) {
            let required = is.required.contains(name);
            let default = to.node(*new).has_default;
            for model in was.models(from, name, self.budget) {
                self.within(name, |c| match model {
                    ContentModel::Open => match (&to.node(*new).shape, required, default) {
                        (Shape::Any, ..) => {}
                        (_, true, true) => {
                            c.report("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL");
                        }
                        (_, true, false) => {
                            c.report("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
                        }
                        (_, false, _) => c.report("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
                    },
                    model => {
                        if let ContentModel::Of(rest) = model {
                            let incompatibilities = c.capture(|c| c.nodes(rest, *new, negated));
                            if !incompatibilities.is_empty() {
                                c.found.extend(incompatibilities);
                                c.report(
                                    "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
                                );
                            }
                        }
                        if required && !default {
                            c.report("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL");
                        }
                    }
                });
            }
        }
    }

    fn required(&mut self, was: &Object, is: &Object, negated: bool) {
        let (_, to) = self.schemas(negated);
        for name in is
            .required
            .iter()
            .filter(|n| was.properties.contains_key(*n) && !was.required.contains(*n))
        {
            if is.properties.get(name).is_some_and(|new| !to.node(*new).has_default) {
                self.report_at(name, "REQUIRED_ATTRIBUTE_ADDED");
            }
        }
    }

    fn dependencies(&mut self, was: &Object, is: &Object, negated: bool) {
        for (name, needs) in &is.dependent_required {
            let Some(before) = was.dependent_required.get(name) else {
                self.report_at(name, "DEPENDENCY_ARRAY_ADDED");
                continue;
            };
            if !needs.is_subset(before) {
                let more = before.is_subset(needs);
                self.report_at(
                    name,
                    if more { "DEPENDENCY_ARRAY_EXTENDED" } else { "DEPENDENCY_ARRAY_CHANGED" },
                );
            }
        }
        for (name, needs) in &is.dependent_schemas {
            self.within(name, |c| match was.dependent_schemas.get(name) {
                Some(before) => c.nodes(*before, *needs, negated),
                None => c.report("DEPENDENCY_SCHEMA_ADDED"),
            });
        }
    }
}
