//! The schema registry's machine over the topic `_schemas`. Owns: which node answers, the records'
//! way to the topic and back, how long a request waits. Does not own: what is decided
//! (`wellhead-registry`), HTTP and logins (`registry`).
//!
//! The state is what was read from the topic, and nothing else changes it. So an answer that
//! depends on a record is given only when that record is durable, and a registry that runs
//! elsewhere on the same topic, or a tool that copies one, is followed.
//!
//! The node that leads the topic answers (`lead`), whether or not it listens for HTTP itself, and
//! the others pass their requests on to it. So all nodes are one registry, and what one has
//! confirmed every other one knows. One change is decided at a time; whatever changes nothing does
//! not wait for its turn.
//!
//! A request first runs with a small budget. One that exceeds it runs again with the full budget,
//! under a concurrency limit and on another connection between nodes, so it delays no small one.

mod follow;
mod lead;
mod message;

pub(crate) use message::Question;

use crate::cluster::{Cluster, Membership};
use crate::commands;
use crate::contact::links::{Kind, Lane, LinkError};
use crate::local::Local;
use crate::partitions::Partition;
use bytes::Bytes;
use follow::{Followed, follow};
use message::{Effort, Outcome};
use parking_lot::RwLock;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use wellhead_base::{Code, TopicId};
use wellhead_registry::{Answer, Decision, Refusal, Request, TOPIC, store};

/// How long a request waits for a leader: longer than it takes to replace one that hangs.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
/// How long the leader may take, for as long as it leads.
const ANSWER_WITHIN: Duration = lead::DURABLE.saturating_add(Duration::from_secs(5));
/// Between two attempts, and two looks at who leads.
const PAUSE: Duration = Duration::from_millis(50);
/// How long a node without a controller waits for a leader to tell the schema of an id.
const BY_ID_WITHIN: Duration = Duration::from_secs(1);
const FORBIDDEN: u16 = 403;
/// Requests that run with the full budget at once, besides the change that holds the write lock.
const LARGE_REQUESTS_MAX: usize = 2;
const LARGE_REQUEST_WAIT: Duration = Duration::from_secs(20);

/// See the module.
pub(crate) struct Schemas {
    membership: Arc<Membership>,
    followed: RwLock<Followed>,
    /// Whoever changes something has it, from the decision until its records are visible.
    turn: tokio::sync::Mutex<()>,
    large_requests: Arc<Semaphore>,
}

/// This node's replica of the topic.
#[derive(Clone)]
struct Replica {
    topic: TopicId,
    partition: Arc<Partition>,
}

/// A refusal that has no code of the registry's own.
pub(crate) fn refused(status: u16, message: impl Into<String>) -> Answer {
    Refusal { status, code: u32::from(status), message: message.into() }.into()
}
pub(crate) fn no_right(to: &str) -> Answer {
    refused(FORBIDDEN, format!("no right to {to} the topic {TOPIC}, where the schemas are"))
}
/// For a task that did not come to its end.
pub(crate) fn interrupted() -> Answer {
    store("the node is stopping, or the request broke it; its log says which").into()
}
/// It is of no use to try again.
fn failed(why: String) -> Outcome {
    Outcome::Answered(store(why).into())
}

impl Schemas {
    pub(crate) fn new(membership: &Arc<Membership>) -> Arc<Schemas> {
        let (followed, turn) = Default::default();
        Arc::new(Schemas {
            membership: membership.clone(),
            followed,
            turn,
            large_requests: Arc::new(Semaphore::new(LARGE_REQUESTS_MAX)),
        })
    }

    fn local(&self) -> &Local {
        &self.membership.local
    }

    /// Has a client's request answered, by whichever node leads the topic.
    pub(crate) async fn answer(self: Arc<Self>, question: Question) -> Answer {
        let end = Instant::now() + LEADER_WITHIN;
        let mut unsure = false;
        let mut effort = Effort::Small;
        loop {
            let why = match self.attempt(&question, effort).await {
                Ok(answer) | Err(Outcome::Answered(answer)) => return answer,
                Err(Outcome::Undone(why)) => why,
                Err(Outcome::Large) if effort == Effort::Small => {
                    effort = Effort::Full;
                    continue;
                }
                Err(Outcome::Large) => "the leader did not grant the full budget".to_owned(),
                Err(Outcome::Unknown(why)) => {
                    unsure = true;
                    why
                }
            };
            if question.is_by_id()
                && let Ok(copy) = self.by_copy(&question, effort).await
                && copy.answer.status == 200
            {
                return copy.answer;
            }
            let over = Instant::now() >= end || self.local().stopping();
            if unsure && (over || !question.may_be_repeated()) {
                return store(format!("a change that this asks for may still be made: {why}"))
                    .into();
            }
            if over {
                return store(why).into();
            }
            sleep(PAUSE).await;
        }
    }

    /// Answers what another node has passed on.
    pub(crate) async fn passed_on(self: Arc<Self>, message: Bytes) -> Bytes {
        let outcome = match Question::read(&message) {
            Ok((question, effort)) => {
                self.lead(&question, effort).await.map_or_else(|o| o, Outcome::Answered)
            }
            Err(e) => failed(format!("another node's request cannot be read: {e}")),
        };
        outcome.write()
    }

    /// First as somebody who may not write: most requests change nothing, also of those that could,
    /// and they neither wait behind changes nor make the topic.
    async fn attempt(
        self: &Arc<Self>,
        question: &Question,
        effort: Effort,
    ) -> Result<Answer, Outcome> {
        let looked = self.ask(&Question { may_write: false, ..question.clone() }, effort).await;
        match looked {
            Ok(answer) if answer.status == FORBIDDEN && question.may_write => {}
            Err(Outcome::Unknown(why)) => return Err(Outcome::Undone(why)),
            done => return done,
        }
        if self.local().topic(TOPIC).is_none() {
            self.make_topic().await?;
        }
        self.ask(question, Effort::Full).await
    }

    async fn ask(self: &Arc<Self>, question: &Question, effort: Effort) -> Result<Answer, Outcome> {
        let decider = self.decider()?;
        match self.membership.cluster().filter(|c| c.me != decider) {
            None => self.lead(question, effort).await,
            Some(c) if c.quorum.kafkas() || self.local().config.kafka.has(decider) => {
                self.beside_kafka(decider, question, effort).await
            }
            Some(cluster) => match self.pass(cluster, decider, question, effort).await {
                Outcome::Answered(answer) => Ok(answer),
                other => Err(other),
            },
        }
    }

    /// The node that leads the topic. That there is no topic, the controller alone knows for sure.
    fn decider(&self) -> Result<i32, Outcome> {
        let nobody = |why: &str| Outcome::Undone(why.into());
        if self.membership.starting() {
            return Err(nobody("this node is still starting"));
        }
        match (self.membership.cluster(), self.local().topic(TOPIC)) {
            (Some(_), Some(topic)) => {
                let leader = topic.partitions.first().map(|p| p.leader).filter(|id| *id >= 0);
                leader.ok_or_else(|| nobody("no node leads the topic of the schemas"))
            }
            (Some(cluster), None) if !cluster.quorum.kafkas() => {
                // This node's own lead may have begun and not be ready yet.
                let ready = |id: &i32| *id != cluster.me || cluster.is_controller();
                let controller = cluster.controller().map(|place| place.node).filter(ready);
                controller.ok_or_else(|| nobody("no node leads the cluster's metadata"))
            }
            _ => Ok(self.local().node_id()),
        }
    }

    async fn make_topic(&self) -> Result<(), Outcome> {
        let made = commands::create_missing(&self.membership, vec![TOPIC.to_owned()]).await;
        let Some(e) = made.map_or_else(Some, |mut m| m.pop()?.result.err()) else { return Ok(()) };
        let why = format!("the topic {TOPIC} cannot be made: {e}");
        match e.code {
            Code::TOPIC_ALREADY_EXISTS => Ok(()),
            Code::LEADER_NOT_AVAILABLE | Code::NOT_CONTROLLER => Err(Outcome::Undone(why)),
            _ => Err(failed(why)),
        }
    }

    /// Asks the node that decides, and waits no longer than it is that one.
    async fn pass(
        &self,
        cluster: &Cluster,
        leader: i32,
        question: &Question,
        effort: Effort,
    ) -> Outcome {
        let Some(place) = cluster.place(leader) else {
            return Outcome::Undone(format!("node {leader} is to answer and has no address"));
        };
        let message = match question.write(effort) {
            Ok(message) => message,
            Err(e) => return failed(format!("it cannot be passed on to node {leader}: {e}")),
        };
        let lane = Lane::Schemas { changes: question.may_write, large: effort == Effort::Full };
        let asked = cluster.links.own(Kind::Schemas, &place, lane, message, ANSWER_WITHIN);
        let replaced = async {
            while self.decider() == Ok(leader) && !self.local().stopping() {
                // Of another leader a node that is cut off would never hear.
                if cluster.out_of_touch() && question.is_by_id() {
                    sleep(BY_ID_WITHIN).await;
                    break;
                }
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            said = asked => match said {
                Ok(message) => Outcome::read(&message),
                Err(LinkError::Refused(why) | LinkError::Stranger(why)) => {
                    Outcome::Undone(format!("the node that is to answer cannot be asked: {why}"))
                }
                Err(LinkError::Lost(why)) => {
                    Outcome::Unknown(format!("the node that is to answer did not: {why}"))
                }
            },
            () = replaced => Outcome::Unknown(format!("node {leader} was to answer and did not")),
        }
    }

    /// Nothing can be passed on to a broker of Apache Kafka, nor under its controllers, where nodes
    /// have no proof for each other. A replica answers what changes nothing.
    async fn beside_kafka(
        self: &Arc<Self>,
        leader: i32,
        question: &Question,
        effort: Effort,
    ) -> Result<Answer, Outcome> {
        match self.by_copy(question, effort).await {
            Ok(copy) if copy.records.is_empty() => Ok(copy.answer),
            Err(failed @ (Outcome::Answered(_) | Outcome::Large)) => Err(failed),
            _ => Err(failed(format!(
                "broker {leader} leads the topic {TOPIC}, and beside Apache Kafka nothing is \
                 passed on: ask the registry there, or let this node lead the topic"
            ))),
        }
    }

    /// By this node's replica, which may be behind the leader's.
    async fn by_copy(
        self: &Arc<Self>,
        question: &Question,
        effort: Effort,
    ) -> Result<Decision, Outcome> {
        let question = &Question { may_write: false, ..question.clone() };
        self.decide(Some(&self.replica()?), question, effort).await
    }

    fn replica(&self) -> Result<Replica, Outcome> {
        let local = self.local();
        let unread = |code: Code| format!("the topic {TOPIC} cannot be read: {code}");
        let Some(topic) = local.topic(TOPIC) else {
            return Err(Outcome::Undone(unread(Code::UNKNOWN_TOPIC_OR_PART)));
        };
        if topic.partitions.len() != 1 {
            return Err(failed(format!(
                "the topic {TOPIC} has {} partitions: their order says which schema is the \
                 newest, and only one partition has an order",
                topic.partitions.len()
            )));
        }
        match local.partition_by_id(topic.id, 0) {
            Ok(partition) => Ok(Replica { topic: topic.id, partition }),
            Err(code) if self.membership.member() => Err(Outcome::Undone(unread(code))),
            Err(code) => Err(failed(unread(code))),
        }
    }

    /// What the request comes to when all is read that the replica shows; without one, in an empty
    /// registry. Reading schemas may take long, so it runs where blocking is allowed.
    async fn decide(
        self: &Arc<Self>,
        replica: Option<&Replica>,
        question: &Question,
        effort: Effort,
    ) -> Result<Decision, Outcome> {
        let permit = if effort == Effort::Full && !question.may_write {
            let permit = timeout(LARGE_REQUEST_WAIT, self.large_requests.clone().acquire_owned());
            Some(permit.await.map_err(|_| {
                failed(format!(
                    "the registry handles at most {LARGE_REQUESTS_MAX} requests with large schemas \
                     at once, and this one waited {} s; try again",
                    LARGE_REQUEST_WAIT.as_secs()
                ))
            })?)
        } else {
            None
        };
        let (schemas, replica, question) = (self.clone(), replica.cloned(), question.clone());
        let decided = self.local().spawn_blocking(move || {
            let _permit = permit;
            let cluster = schemas.local().metadata.image().cluster_id().to_owned();
            let Question { method, target, body, .. } = &question;
            let request = Request { method, target, body };
            let state = replica.map(|r| follow(&schemas.followed, r.topic, &r.partition));
            let state = state.transpose().map_err(failed)?.unwrap_or_default();
            match effort {
                Effort::Small => state.decide_if_small(request, &cluster).ok_or(Outcome::Large),
                Effort::Full => Ok(state.decide(request, &cluster)),
            }
        });
        decided.await.unwrap_or_else(|_| Err(Outcome::Answered(interrupted())))
    }
}
