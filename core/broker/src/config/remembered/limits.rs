//! Carries the remembered limits through a metadata backup. A restore keeps them as controller
//! state, so that they apply at once and on every node. Unlike a dynamic config, such a limit
//! yields to a node's own property.

use super::{Config, RULES, Rule, Values, is_limit, is_overridden, is_remembered, rule};
use wellhead_base::props::{Property, broker};
use wellhead_state::image::{MetadataImage, Record};

/// The limits with which this node runs.
pub(crate) fn in_effect(config: &Config, image: &MetadataImage) -> Values {
    let own = config.static_values();
    let mut limits = own.clone();
    limits.retain(|name, value| is_limit(name) && !value.is_empty() && is_remembered(name, &own));
    limits.extend(restored(config, image));
    limits
}

/// The limits in `image` that `config` leaves open.
pub(crate) fn restored(config: &Config, image: &MetadataImage) -> Values {
    let value = |name: &str| Some((name.to_owned(), unless_set(config, image, name)?.to_owned()));
    RULES.iter().filter_map(|(name, _)| value(name)).collect()
}

/// The restored value of a property that `config` leaves open.
pub(in crate::config) fn restored_value<'a>(
    config: &Config,
    image: &'a MetadataImage,
    property: &Property,
) -> Option<&'a str> {
    unless_set(config, image, property.name).filter(|_| applies_at_once(property.name))
}

/// A node reads the other limits only when it starts.
pub(crate) fn applies_at_once(name: &str) -> bool {
    matches!(rule(name), Some(Rule::Retention)) || broker::find(name).is_some_and(|p| p.dynamic)
}

pub(crate) fn records(limits: &Values) -> impl Iterator<Item = Record> {
    limits.iter().map(|(name, value)| Record::controller_state(key(name), Some(value.clone())))
}

/// The records that delete the restored limits which `config` sets, inherits or clears.
pub(crate) fn superseded(config: &Config, image: &MetadataImage) -> Vec<Record> {
    let own = config.static_values();
    let keys =
        RULES.iter().filter(|(name, _)| is_overridden(name, &own)).map(|(name, _)| key(name));
    keys.filter(|key| image.controller_state(key).is_some())
        .map(|key| Record::controller_state(key, None))
        .collect()
}

fn unless_set<'a>(config: &Config, image: &'a MetadataImage, name: &str) -> Option<&'a str> {
    let value = is_limit(name).then(|| image.controller_state(&key(name)))??;
    let is_valid = broker::find(name)?.check(value).is_ok();
    (is_valid && !is_overridden(name, &config.static_values())).then_some(value)
}

/// Nodes reconfigure their logs when a key below `default/` changes.
fn key(name: &str) -> String {
    format!("default/restored/{name}")
}
