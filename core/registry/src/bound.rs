//! An association of a subject with a topic's keys or values, and its form in records and answers.
//! Does not own: what may be bound to what (`association`).

use crate::json::{Fractions, Json, Members};
use crate::model::text_of;

pub const STRONG: &str = "STRONG";
pub const WEAK: &str = "WEAK";

/// What is bound: the keys or the values of a resource.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Place {
    pub name: String,
    pub namespace: String,
    /// `topic` is the only type there is.
    pub resource: String,
    /// `key` or `value`.
    pub part: String,
    pub subject: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Association {
    pub place: Place,
    /// The resource's, which a topic made anew under its name has not.
    pub id: String,
    pub guid: String,
    /// The subject belongs to this resource alone, and may go with it.
    pub strong: bool,
    pub frozen: bool,
}

impl Place {
    pub fn read(json: &Json) -> Place {
        let text = |name| text_of(json, name).unwrap_or_default();
        Place {
            name: text("resourceName"),
            namespace: text("resourceNamespace"),
            resource: text("resourceType"),
            part: text("associationType"),
            subject: text("subject"),
        }
    }
    pub fn text(&self) -> String {
        Members::default()
            .text("keytype", "ASSOC")
            .text("tenant", "default")
            .text("resourceName", &*self.name)
            .text("resourceNamespace", &*self.namespace)
            .text("resourceType", &*self.resource)
            .text("associationType", &*self.part)
            .text("subject", &*self.subject)
            .int("magic", 0)
            .done()
            .to_text(Fractions::Exact)
    }
}

impl Association {
    pub fn read(json: &Json) -> Association {
        Association {
            place: Place::read(json),
            id: text_of(json, "resourceId").unwrap_or_default(),
            guid: text_of(json, "guid").unwrap_or_default(),
            strong: text_of(json, "lifecycle").as_deref() == Some(STRONG),
            frozen: json.get("frozen").and_then(Json::as_bool).unwrap_or_default(),
        }
    }
    pub fn lifecycle(&self) -> &'static str {
        if self.strong { STRONG } else { WEAK }
    }
    pub fn members(&self, tenant: Option<&str>) -> Json {
        Members::default()
            .text("subject", &*self.place.subject)
            .text("guid", &*self.guid)
            .text("tenant", tenant)
            .text("resourceName", &*self.place.name)
            .text("resourceNamespace", &*self.place.namespace)
            .text("resourceId", &*self.id)
            .text("resourceType", &*self.place.resource)
            .text("associationType", &*self.place.part)
            .text("lifecycle", self.lifecycle())
            .add("frozen", Json::Bool(self.frozen))
            .done()
    }
}
