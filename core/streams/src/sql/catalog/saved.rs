//! The form in which a cluster stores a catalog object. New fields need serde defaults.

use super::{Catalog, CatalogObject, Entry, defined};
use crate::plan::Plan;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use wellhead_base::{Error, Result};

#[derive(Serialize, Deserialize)]
struct SavedObject {
    entry: Entry,
    #[serde(default)]
    time: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    definition: Option<String>,
}

impl Catalog {
    /// Serializes an object of a detached catalog.
    #[doc(hidden)]
    pub fn export(&self, name: &str) -> Result<Value> {
        let o = &self.objects[self.object(name)?];
        serde_json::to_value(SavedObject {
            entry: o.entry.clone(),
            time: o.time.clone(),
            definition: o.definition.clone(),
        })
        .map_err(|e| Error::invalid_arg(format!("{name} cannot be stored: {e}")))
    }

    /// Adds an exported object. It does no I/O.
    #[doc(hidden)]
    pub fn import(&mut self, exported: Value) -> Result<()> {
        let SavedObject { entry, time, definition } = serde_json::from_value(exported)
            .map_err(|e| Error::invalid_arg(format!("the definition cannot be read: {e}")))?;
        self.check_name(&entry.name, false)?;
        self.add(CatalogObject { time, ..defined(&Plan::default(), None, entry, definition)? });
        Ok(())
    }
}
