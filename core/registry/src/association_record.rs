//! The stored form of a topic-subject association. `association` has the rules for creating them.

use crate::json::{FloatFormat, Json, ObjectBuilder};
use crate::model::text_of;

pub const STRONG: &str = "STRONG";
pub const WEAK: &str = "WEAK";

/// Identifies an association: a resource, its keys or values, and a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct AssociationKey {
    pub name: String,
    pub namespace: String,
    /// Always `topic`.
    pub resource_type: String,
    /// `key` or `value`.
    pub association_type: String,
    pub subject: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Association {
    pub key: AssociationKey,
    /// Changes when a topic is recreated under the same name.
    pub resource_id: String,
    pub guid: String,
    /// The resource owns the subject exclusively, so deletion may cascade to it.
    pub strong: bool,
    pub frozen: bool,
}

impl AssociationKey {
    pub fn read(json: &Json) -> AssociationKey {
        let text = |name| text_of(json, name).unwrap_or_default();
        AssociationKey {
            name: text("resourceName"),
            namespace: text("resourceNamespace"),
            resource_type: text("resourceType"),
            association_type: text("associationType"),
            subject: text("subject"),
        }
    }
    pub fn text(&self) -> String {
        ObjectBuilder::default()
            .text("keytype", "ASSOC")
            .text("tenant", "default")
            .text("resourceName", &*self.name)
            .text("resourceNamespace", &*self.namespace)
            .text("resourceType", &*self.resource_type)
            .text("associationType", &*self.association_type)
            .text("subject", &*self.subject)
            .int("magic", 0)
            .build()
            .to_text(FloatFormat::Exact)
    }
}

impl Association {
    pub fn read(json: &Json) -> Association {
        Association {
            key: AssociationKey::read(json),
            resource_id: text_of(json, "resourceId").unwrap_or_default(),
            guid: text_of(json, "guid").unwrap_or_default(),
            strong: text_of(json, "lifecycle").as_deref() == Some(STRONG),
            frozen: json.get("frozen").and_then(Json::as_bool).unwrap_or_default(),
        }
    }
    pub fn lifecycle(&self) -> &'static str {
        if self.strong { STRONG } else { WEAK }
    }
    pub fn to_json(&self, tenant: Option<&str>) -> Json {
        ObjectBuilder::default()
            .text("subject", &*self.key.subject)
            .text("guid", &*self.guid)
            .text("tenant", tenant)
            .text("resourceName", &*self.key.name)
            .text("resourceNamespace", &*self.key.namespace)
            .text("resourceId", &*self.resource_id)
            .text("resourceType", &*self.key.resource_type)
            .text("associationType", &*self.key.association_type)
            .text("lifecycle", self.lifecycle())
            .add("frozen", Json::Bool(self.frozen))
            .build()
    }
}
