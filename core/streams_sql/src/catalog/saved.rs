//! The form in which a cluster stores a catalog object. New fields need serde defaults.

use super::{Catalog, CatalogObject, Entry, defined};
use crate::logical_types::{self, LogicalTypes};
use crate::plan::Plan;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use wellhead_base::{Error, Result};
use wellhead_sql::SqlType;
use wellhead_sql::parse::{parse_stored, with_earlier_scalars};
use wellhead_sql::syntax::Statement;

/// The stored fields of an object beside its [`Entry`].
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct EntryDetails {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) definition: Option<String>,
    #[serde(default, skip_serializing_if = "LogicalTypes::is_empty")]
    pub(super) types: LogicalTypes,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) instants: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) listed: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_new: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) materialized: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) declaration: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct SavedObject {
    entry: Entry,
    #[serde(default)]
    time: Option<String>,
    #[serde(flatten)]
    details: EntryDetails,
}

impl Catalog {
    pub(crate) fn entry_details(&self, entry: &Entry) -> EntryDetails {
        let o = &self.objects[self.indexes[&entry.name]];
        EntryDetails {
            definition: o.definition.clone(),
            types: o.types.clone(),
            instants: o.instants.clone(),
            listed: o.listed.clone(),
            is_new: o.is_new,
            materialized: o.materialized,
            declaration: o.declaration.clone(),
        }
    }

    /// Serializes an object of a detached catalog.
    #[doc(hidden)]
    pub fn export(&self, name: &str) -> Result<Value> {
        let o = &self.objects[self.object(name)?];
        serde_json::to_value(SavedObject {
            entry: o.entry.clone(),
            time: o.time.clone(),
            details: self.entry_details(&o.entry),
        })
        .map_err(|e| Error::invalid_arg(format!("{name} cannot be stored: {e}")))
    }

    /// Release 0.3.0 exported a declaration without its logical types, 0.4.0 without its time
    /// zones, and 0.5.0 without the widths of its integers. Returns that JSON text with those of
    /// its `statement`, or None if it lacks none.
    #[doc(hidden)]
    pub fn restore_types(exported: &str, statement: &str) -> Option<String> {
        let parsed = wellhead_sql::with_large_stack(|| parse_stored(statement)).ok()?;
        let Statement::Create { columns, .. } = parsed.statement.body() else { return None };

        let mut saved: SavedObject = serde_json::from_value(exported.parse().ok()?).ok()?;
        let earlier = saved.details.clone();
        for (name, ty) in logical_types::of_columns(columns) {
            // Rounding a stored `real` would change its values.
            let ty = with_earlier_scalars(&ty);
            if !ty.is_physical() {
                saved.details.types.entry(name).or_insert(ty);
            }
        }
        if !wellhead_sql::is_postgres(statement) {
            saved.details.instants = logical_types::instants(columns);
        }
        (saved.details != earlier).then(|| Some(serde_json::to_value(saved).ok()?.to_string()))?
    }

    /// Release 0.5.0 exported a timestamp with microseconds as a string with a logical type.
    /// Returns that JSON text with today's types, or None if it has those.
    #[doc(hidden)]
    pub fn retype_text_times(exported: &str) -> Option<String> {
        let mut saved: SavedObject = serde_json::from_value(exported.parse().ok()?).ok()?;
        let source = saved.entry.source.as_mut()?;
        let types = &mut saved.details.types;

        let mut has_changed = false;
        for field in source.key.iter_mut().chain(&mut source.fields) {
            let Some(typed) = types.get(&field.name).map(SqlType::physical) else { continue };
            if typed != field.ty && typed.with_text_times() == field.ty {
                field.ty = typed;
                has_changed = true;
            }
        }
        types.retain(|_, ty| !ty.is_physical());
        has_changed.then(|| Some(serde_json::to_value(saved).ok()?.to_string()))?
    }

    /// Adds an exported object. It does no I/O.
    #[doc(hidden)]
    pub fn import(&mut self, exported: Value) -> Result<()> {
        self.import_revision(exported, None)
    }

    /// The revision with which the object was imported.
    #[doc(hidden)]
    pub fn revision(&self, name: &str) -> Option<u64> {
        self.objects[self.index_of(name)?].revision
    }

    /// Adds an object of another detached catalog, unless this one has its name. They share it.
    #[doc(hidden)]
    pub fn share(&mut self, from: &Catalog, name: &str) -> Result<()> {
        let shared = &from.objects[from.object(name)?];
        if !self.contains(&shared.entry.name) {
            self.indexes.insert(shared.entry.name.clone(), self.objects.len());
            self.objects.push(shared.clone());
        }
        Ok(())
    }

    /// Like [`Self::import`], with a number that changes with the definition.
    #[doc(hidden)]
    pub fn import_revision(&mut self, exported: Value, revision: Option<u64>) -> Result<()> {
        let SavedObject { entry, time, details } = serde_json::from_value(exported)
            .map_err(|e| Error::invalid_arg(format!("the definition cannot be read: {e}")))?;
        self.check_name(&entry.name, false)?;
        self.add(CatalogObject {
            time,
            revision,
            ..defined(&Plan::default(), None, entry, details)?
        });
        Ok(())
    }
}
