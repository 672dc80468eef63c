//! Holds a group's responses until its last membership record is durable.
//!
//! Membership changes in memory when its records are appended. Even a request that writes nothing
//! can reveal such a change, which a failover would then undo (KAFKA-16973).

use super::classic::{join_error, sync_error};
use super::effects::{AfterAppend, Append, Effects, KeyValue, Reply, Token, append_failure};
use crate::bugs::{self, Bug};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_wire::messages::LeaveGroupResponse;

/// Further requests fail with COORDINATOR_NOT_AVAILABLE while an append is stalled.
const HELD_PER_APPEND_MAX: usize = 50_000;

type Replies = Vec<(Token, Reply)>;

/// The incomplete membership appends of one partition.
#[derive(Debug, Default)]
pub(super) struct AppendBarrier {
    /// By group, the responses that each append releases. No queue is empty.
    pending: BTreeMap<Arc<str>, VecDeque<Replies>>,
    /// After a failed append, memory may differ from the log until the next load.
    failure: Option<Code>,
}

impl AppendBarrier {
    pub fn append(&mut self, group: &Arc<str>, records: Vec<KeyValue>, fx: &mut Effects) {
        if !records.is_empty() {
            self.pending.entry(group.clone()).or_default().push_back(Vec::new());
            fx.appends.push(Append {
                group: group.clone(),
                records,
                after: AfterAppend::Membership,
            });
        }
    }

    /// Takes the replies of `fx` from index `first`, if the group has an incomplete append.
    pub fn hold(&mut self, group: &str, first: usize, fx: &mut Effects) {
        let code = match self.pending.get_mut(group).and_then(VecDeque::back_mut) {
            Some(_) if bugs::on(Bug::HeartbeatBeforeDurable) => None,
            Some(held) if held.len() < HELD_PER_APPEND_MAX => {
                return held.extend(fx.replies.drain(first..));
            }
            Some(_) => Some(Code::COORDINATOR_NOT_AVAILABLE),
            None => self.failure,
        };
        fail(&mut fx.replies[first..], code);
    }

    pub fn on_appended(&mut self, group: &str, result: Result<(), Code>, fx: &mut Effects) {
        self.failure = self.failure.or(result.err().map(append_failure));
        let Some(queue) = self.pending.get_mut(group) else { return };
        let mut replies = queue.pop_front().unwrap_or_default();
        if queue.is_empty() {
            self.pending.remove(group);
        }
        fail(&mut replies, self.failure);
        fx.replies.extend(replies);
    }
}

fn fail(replies: &mut [(Token, Reply)], code: Option<Code>) {
    let Some(code) = code else { return };
    replies.iter_mut().for_each(|(_, reply)| *reply = reply.failed(code));
}

impl Reply {
    /// The error response to the same request.
    pub(super) fn failed(&self, code: Code) -> Self {
        match self {
            Self::Join(r) => Self::Join(join_error(&r.member_id, code)),
            Self::Sync(_) => Self::Sync(sync_error(code)),
            Self::Leave(_) => Self::Leave(LeaveGroupResponse {
                error_code: code.get(),
                ..LeaveGroupResponse::default()
            }),
            Self::Commit(codes) => Self::Commit(vec![code; codes.len()]),
            Self::Done(_) => Self::Done(code),
        }
    }
}
