//! Who keeps the metadata of the cluster that this node is a member of: the quorum of our nodes, or
//! Apache Kafka's controllers, under which this node is a broker. Owns: the difference between the
//! two for the rest of the node. Under Kafka's this node never leads and votes.

use bytes::Bytes;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wellhead_quorum::{Batch, Checkpoint, Committed, Member, Quorum, Refused, Status};

/// See the module.
pub enum Keepers {
    Ours(Quorum),
    Kafkas(Observer),
}

fn elsewhere() -> Refused {
    Refused::Invalid(
        "Apache Kafka's controllers keep this cluster's metadata, and its members are what they say"
            .into(),
    )
}

/// What the quorum offers, in its words. Under Kafka's controllers nothing is decided here.
impl Keepers {
    /// Whether they are Apache Kafka's.
    pub fn kafkas(&self) -> bool {
        matches!(self, Keepers::Kafkas(_))
    }
    pub fn status(&self) -> Status {
        match self {
            Keepers::Ours(q) => q.status(),
            Keepers::Kafkas(o) => o.status(),
        }
    }
    pub async fn changed(&self, seen: &Status) -> Result<Status, Refused> {
        match self {
            Keepers::Ours(q) => q.changed(seen).await,
            Keepers::Kafkas(o) => o.changed(seen).await.ok_or_else(|| {
                Refused::Stopped("this node follows no controllers any more".into())
            }),
        }
    }
    pub fn leader(&self) -> Option<Member> {
        match self {
            Keepers::Ours(q) => q.leader(),
            Keepers::Kafkas(o) => o.status().leader,
        }
    }
    pub fn leads(&self) -> Option<u64> {
        match self {
            Keepers::Ours(q) => q.leads(),
            Keepers::Kafkas(_) => None,
        }
    }
    pub async fn lead_changed(&self, seen: Option<u64>) -> Result<Option<u64>, Refused> {
        match self {
            Keepers::Ours(q) => q.lead_changed(seen).await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    pub fn followed(&self) -> bool {
        match self {
            Keepers::Ours(q) => q.followed(),
            Keepers::Kafkas(_) => false,
        }
    }
    pub fn probed_by_majority(&self) -> bool {
        matches!(self, Keepers::Ours(q) if q.probed_by_majority())
    }
    pub fn repairing(&self) -> bool {
        matches!(self, Keepers::Ours(q) if q.repairing())
    }
    /// None where no leader pushes the metadata to this node.
    pub fn leader_messages(&self) -> Option<u64> {
        match self {
            Keepers::Ours(q) if q.leads().is_none() => Some(q.leader_messages()),
            _ => None,
        }
    }
    pub async fn propose_in(&self, term: u64, batch: Batch) -> Result<Committed, Refused> {
        match self {
            Keepers::Ours(q) => q.propose_in(term, batch).await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    pub async fn newest_snapshot(&self) -> Result<Option<Checkpoint>, Refused> {
        match self {
            Keepers::Ours(q) => q.newest_snapshot().await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    /// Answers another voter; with nothing where there is none.
    pub async fn receive(&self, request: Bytes) -> Bytes {
        match self {
            Keepers::Ours(q) => q.receive(request).await,
            Keepers::Kafkas(_) => Bytes::new(),
        }
    }
    pub async fn add(&self, member: Member) -> Result<(), Refused> {
        match self {
            Keepers::Ours(q) => q.add(member).await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    pub async fn change(&self, voters: Vec<Member>) -> Result<(), Refused> {
        match self {
            Keepers::Ours(q) => q.change(voters).await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    pub async fn remove(&self, member: &Member) -> Result<(), Refused> {
        match self {
            Keepers::Ours(q) => q.remove(member).await,
            Keepers::Kafkas(_) => Err(elsewhere()),
        }
    }
    pub async fn gone(&self, leader: &Member) -> Result<(), Refused> {
        match self {
            Keepers::Ours(q) => q.gone(leader).await,
            // They find it out by themselves.
            Keepers::Kafkas(_) => Ok(()),
        }
    }
    pub async fn hand_over(&self) -> Result<(), Refused> {
        match self {
            Keepers::Ours(q) => q.hand_over().await,
            Keepers::Kafkas(_) => Ok(()),
        }
    }
    pub async fn close(&self) {
        match self {
            Keepers::Ours(q) => q.close().await,
            Keepers::Kafkas(o) => o.close(),
        }
    }
}

/// The task that follows Apache Kafka's controllers (`cluster::kafka::observer`), and what it knows
/// of them.
pub struct Observer {
    status: watch::Receiver<Status>,
    task: JoinHandle<()>,
}

impl Drop for Observer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Observer {
    pub(crate) fn of(status: watch::Receiver<Status>, task: JoinHandle<()>) -> Observer {
        Observer { status, task }
    }
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }
    /// Returns when the status is another than `seen`; None at the end.
    pub async fn changed(&self, seen: &Status) -> Option<Status> {
        let mut status = self.status.clone();
        status.wait_for(|now| now != seen).await.ok().map(|s| s.clone())
    }
    pub fn close(&self) {
        self.task.abort();
    }
}
