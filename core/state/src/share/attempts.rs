//! Counts a record's deliveries, and decides which of them count against the delivery limit.
//!
//! In a queue, these rules apply:
//!
//! | A delivery ends with | Counts against the limit | The next delivery |
//! |---|---|---|
//! | a release | yes | follows the back-off |
//! | a release as `Unprocessed` | no | follows at once, with the same delivery count |
//! | no acknowledgement | only if the job ran alone | follows the back-off, as a *suspect* |
//!
//! A suspect is alone in its response. If it also ends unacknowledged when it runs alone, its
//! earlier interruptions count too. A poison job therefore runs as often as the limit, but at least
//! twice, and its neighbours keep all their attempts. Their delivery count can exceed the limit.

/// A record's delivery history. Plain share groups count every delivery as a failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Attempts {
    /// The deliveries that count against the limit.
    pub failures: i16,
    /// The deliveries that ended unacknowledged, possibly because of another job.
    pub interruptions: i16,
    /// The last counted delivery ended unacknowledged.
    pub suspect: bool,
    /// The delivery that is not counted yet. In a queue, it stays open after its lock expires, so
    /// that a late acknowledgement can still decide it.
    pub open: Option<Run>,
}

/// How a delivered job runs in its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Run {
    /// Possibly beside other jobs.
    Shared = 1,
    /// A suspect that waits for the other jobs to end.
    Pending = 2,
    Isolated = 3,
}

impl Attempts {
    pub const NONE: Self = Self { failures: 0, interruptions: 0, suspect: false, open: None };

    pub fn delivery_count(self) -> i16 {
        self.failures.saturating_add(self.interruptions).saturating_add(self.open.is_some().into())
    }

    /// Counts the open delivery as a failure that the application reported.
    pub fn failed(self) -> Self {
        Self { failures: self.failures.saturating_add(1), suspect: false, open: None, ..self }
    }

    /// Counts the open delivery, if any, as unacknowledged.
    pub fn interrupted(self) -> Self {
        let suspect = Self { suspect: true, open: None, ..self };
        match self.open {
            None => self,
            Some(Run::Pending) => suspect,
            Some(Run::Shared) => {
                Self { interruptions: self.interruptions.saturating_add(1), ..suspect }
            }
            // A job that crashes alone is also charged with its earlier interruptions.
            Some(Run::Isolated) => {
                Self { failures: self.delivery_count(), interruptions: 0, ..suspect }
            }
        }
    }
}
