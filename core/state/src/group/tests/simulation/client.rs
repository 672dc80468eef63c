//! A model group member with one request in flight. It retries after a lost request or response.

use super::classic_client::Phase;
use super::{Checked, World};
use crate::group::assignor::Assignment;
use crate::group::tests::heartbeats::{Beat, full, partial};
use crate::group::{Reply, Token};
use wellhead_base::Code;

const RETRY_MS: i64 = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Kind {
    #[default]
    Consumer,
    Share,
    Eager,
    Cooperative,
}

#[derive(Debug, Default)]
pub struct Client {
    pub kind: Kind,
    pub id: String,
    pub instance: Option<String>,
    pub topics: &'static str,
    pub epoch: i32,
    pub owned: Assignment,
    /// It may have been fenced without knowing, so its partitions may have another owner.
    pub was_paused: bool,
    pub phase: Phase,
    /// The metadata version for which a classic leader assigned.
    pub leader_version: Option<u64>,
    pub send_at: i64,
    uses_pattern: bool,
    paused_until: i64,
    /// When a revocation completes, and what remains.
    revocation: Option<(i64, Assignment)>,
    /// The coordinator has the subscription, and the last response arrived.
    is_in_sync: bool,
    reported: Assignment,
    /// A heartbeat's result is known at once, but is delivered with the token's reply.
    in_flight: Option<(Token, Option<Result<Beat, Code>>)>,
}

impl Client {
    pub fn new(w: &mut World, kind: Kind, instance: Option<String>, topics: &'static str) -> Self {
        let mut client =
            Self { kind, instance, topics, uses_pattern: w.one_in(3), ..Self::default() };
        if !client.is_classic() {
            client.id = format!("{:x}", w.rng.next_u64());
        }
        client
    }

    fn is_classic(&self) -> bool {
        matches!(self.kind, Kind::Eager | Kind::Cooperative)
    }

    pub fn pause(&mut self, until_ms: i64) {
        (self.paused_until, self.was_paused) = (until_ms, true);
    }

    pub fn subscribe(&mut self, topics: &'static str) {
        if !self.is_classic() {
            (self.topics, self.is_in_sync) = (topics, false);
        }
    }

    pub fn leave(&mut self, w: &mut World) {
        if self.is_classic() {
            return self.leave_classic(w);
        }
        self.epoch = if self.instance.is_some() && self.kind == Kind::Consumer { -2 } else { -1 };
        let _ = self.heartbeat(w);
    }

    /// The coordinator has failed. A response that it had sent still arrives.
    pub fn disconnect(&mut self, w: &World) {
        if self.in_flight.as_ref().is_some_and(|(token, _)| !w.replies.contains_key(token)) {
            self.time_out(w);
        }
    }

    fn time_out(&mut self, w: &World) {
        (self.in_flight, self.is_in_sync, self.send_at) = (None, false, w.now.mono_ms + RETRY_MS);
    }

    /// Returns the partitions that the client has acquired.
    pub fn step(&mut self, w: &mut World, faulty: bool) -> Result<Assignment, String> {
        let (now_ms, mut acquired) = (w.now.mono_ms, Assignment::new());
        if now_ms < self.paused_until {
            return Ok(acquired);
        }
        if let Some((token, result)) = self.in_flight.take_if(|(t, _)| w.replies.contains_key(t)) {
            let (reply, before) = (w.replies.remove(&token).unwrap(), self.owned.clone());
            match result {
                _ if faulty && w.one_in(10) => self.time_out(w),
                Some(result) => {
                    assert_eq!(reply, Reply::Done(Code::NONE));
                    let revoke_ms = if faulty { w.pick(&[0, 0, 100, 800]) } else { 0 };
                    self.on_heartbeat(now_ms, revoke_ms, result)?;
                }
                None => self.on_classic_reply(w, reply)?,
            }
            acquired = &self.owned - &before;
        }
        if let Some((_, kept)) = self.revocation.take_if(|(at, _)| *at <= now_ms) {
            (self.owned, self.send_at) = (kept, now_ms);
        }
        if self.in_flight.is_some() || now_ms < self.send_at {
            return Ok(acquired);
        }
        if faulty && w.one_in(20) {
            self.time_out(w);
        } else if self.is_classic() {
            self.in_flight = Some((self.send_classic(w), None));
        } else {
            let result = self.heartbeat(w);
            self.in_flight = Some((w.barrier(), Some(result)));
            (self.is_in_sync, self.reported) = (true, self.owned.clone());
        }
        Ok(acquired)
    }

    fn heartbeat(&self, w: &mut World) -> Result<Beat, Code> {
        if self.kind == Kind::Share {
            return w.share_beat(&self.id, self.epoch, (!self.is_in_sync).then_some(self.topics));
        }
        let mut request = full(&self.id, self.epoch, &self.owned);
        if self.is_in_sync {
            request =
                partial(&self.id, self.epoch, Some(&self.owned).filter(|o| **o != self.reported));
        } else if self.uses_pattern {
            request.subscribed_topic_names = None;
            request.subscribed_topic_regex = Some(self.topics.into());
        } else {
            request.subscribed_topic_names = Some(self.topics.chars().map(String::from).collect());
            request.server_assignor = (self.topics == "u").then(|| "range".into());
        }
        request.instance_id.clone_from(&self.instance);
        w.consumer_beat(request)
    }

    fn on_heartbeat(&mut self, now_ms: i64, revoke_ms: i64, result: Result<Beat, Code>) -> Checked {
        match result {
            Ok(beat) if beat.epoch < self.epoch => {
                return Err(format!("G-EPOCH\n{beat:?} {self:?}"));
            }
            Ok(Beat { epoch, interval_ms, assignment }) => {
                (self.epoch, self.send_at) = (epoch, now_ms + i64::from(interval_ms));
                if let Some(assignment) = assignment {
                    self.owned.extend(&assignment);
                    let at = self.revocation.take().map_or(now_ms + revoke_ms, |(at, _)| at);
                    self.revocation = Some((at, assignment));
                }
            }
            // Its predecessor crashed, and holds the instance id until its session ends.
            Err(Code::UNRELEASED_INSTANCE_ID) if self.epoch == 0 => self.start_over(now_ms),
            Err(Code::UNKNOWN_MEMBER_ID) if self.was_paused => self.start_over(now_ms),
            Err(code) => return Err(format!("G-FENCE\n{code:?} for {self:?}")),
        }
        Ok(())
    }

    pub fn start_over(&mut self, now_ms: i64) {
        self.owned.clear();
        (self.epoch, self.revocation, self.send_at) = (0, None, now_ms + RETRY_MS);
        (self.is_in_sync, self.was_paused) = (false, false);
    }
}
