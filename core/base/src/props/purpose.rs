//! What a topic is for. The broker derives safe defaults from it, whichever tool created the topic.

/// The topic property that shows and overrides the purposes.
pub const PROPERTY: &str = "wellhead.purpose";
/// The private resource type with which IncrementalAlterConfigs declares a purpose.
pub const RESOURCE_TYPE: i8 = 0x58;
/// The configs that tell whether a topic keeps its records. Its readers and writers may describe
/// exactly this list without the ACL DescribeConfigs.
pub const RETENTION_CONFIGS: [&str; 4] =
    [PROPERTY, "cleanup.policy", "retention.ms", "retention.bytes"];

/// One use of a topic. A topic can have several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Purpose {
    /// Each key's latest record is a row, however old it is.
    Table,
    /// An event store, which needs every record.
    Events,
    /// Rows that were loaded from files or frames, or those of a table without a key.
    History,
    /// Jobs or their dead letters. Retention stops at the first unfinished job.
    Queue,
    /// Results that carry the event time of their input. Retention counts from their arrival.
    Output,
    /// A stored statement created the topic, so the cluster chooses its replication factor.
    Managed,
    /// A declared stream, or the input of a stored query or sink. Only an operator limits its age.
    Input,
}

impl Purpose {
    pub const ALL: [Self; 7] = [
        Self::Table,
        Self::Events,
        Self::History,
        Self::Queue,
        Self::Output,
        Self::Managed,
        Self::Input,
    ];

    /// The name in the metadata and on the wire.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Events => "events",
            Self::History => "history",
            Self::Queue => "queue",
            Self::Output => "output",
            Self::Managed => "managed",
            Self::Input => "input",
        }
    }

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|purpose| purpose.name() == name)
    }

    /// Whether a comma-separated list has this purpose.
    pub fn is_in(self, list: &str) -> bool {
        list.split(',').any(|name| name == self.name())
    }

    /// The value that replaces the broker's default of a topic property.
    pub fn default_of(self, property: &str) -> Option<&'static str> {
        match (self, property) {
            (Self::Table | Self::Events | Self::History, "retention.ms" | "retention.bytes") => {
                Some("-1")
            }
            (Self::Events, "cleanup.policy") => Some("delete"),
            _ => None,
        }
    }
}
