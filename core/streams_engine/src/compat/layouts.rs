//! The store layouts of applications that recorded no plan.

use crate::evolve::{StoreLayout, describe};
use crate::plan::Checked;

/// The layouts that releases 1 and 2, which recorded none, used for the same topology.
pub fn legacy_layouts(plan: &Checked) -> Vec<StoreLayout> {
    let mut layouts = describe(plan);
    for layout in &mut layouts {
        (layout.encoding, layout.null_group) = (1, false);
        // They ignored ORDER BY inside an aggregate.
        layout.aggregates.iter_mut().for_each(|a| a.sort_keys.clear());
    }
    layouts
}
