//! A simulated application that polls, processes, commits, resubscribes, fails and shuts down.

use super::member::{Commits, Member, OnRevoke, Outcome, Reads};
use super::{Broker, Dice, partitions};
use crate::consumer::Event;
use crate::consumer::queue::QueueItem;
use crate::consumer::state::{Done, Readiness, Ready, event_of};
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};

impl Member {
    pub fn live(&mut self, broker: &mut Broker, dice: &mut Dice, calm: bool) -> Outcome {
        if self.stalls > 0 {
            self.stalls -= 1;
            return Ok(());
        }
        if !calm {
            match dice.below(60) {
                0 => {
                    broker.note(|| format!("{} is killed", self.id));
                    self.gone = true;
                    return Ok(());
                }
                1 => {
                    broker.note(|| format!("{} fails in the middle of {:?}", self.id, self.hand));
                    return self.close(broker);
                }
                2 => {
                    self.works(broker, dice)?;
                    self.s.mark_processed();
                    return self.close(broker);
                }
                3 => self.stalls = dice.below(80),
                _ => {}
            }
        }
        if let Some(e) = self.late.take() {
            return self.answers(broker, e);
        }
        self.works(broker, dice)?;
        self.s.mark_processed();
        self.changes_its_mind(broker, dice, calm)?;
        self.reads(broker, dice)
    }

    /// It is done with what it got, and says so in its way.
    fn works(&mut self, broker: &mut Broker, dice: &mut Dice) -> Outcome {
        let hand = std::mem::take(&mut self.hand);
        for (tp, first, end) in hand.iter().chain(&std::mem::take(&mut self.void)) {
            broker.is_done(tp, *first, *end);
        }
        for o in std::mem::take(&mut self.obsolete) {
            match self.commits {
                Commits::Store => drop(self.s.store(&o)),
                Commits::Each if self.owns.contains(&o.tp()) => self.send(vec![o], false),
                _ => {}
            }
        }

        match self.commits {
            Commits::Auto => {
                for (tp, _, end) in &hand {
                    self.owes(tp, *end);
                }
            }
            Commits::Store => {
                for (tp, _, end) in &hand {
                    if self.s.store(&tp.at(*end)).is_ok() {
                        self.owes(tp, *end);
                    }
                }
            }
            Commits::Sync if dice.one_in(2) => {
                self.s.mark_processed();
                let stored = self.s.uncommitted();
                let ids = self.s.topic_ids(&stored);
                for o in stored.iter().filter(|o| !broker.is_deleted(&o.tp(), ids[&o.tp()])) {
                    self.owes(&o.tp(), o.offset);
                }
                self.send(stored, false);
                while self.sends() {
                    self.deliver(broker)?;
                }
            }
            Commits::Sync => {}
            Commits::Each => {
                for (tp, _, end) in hand {
                    if self.owns.contains(&tp) {
                        self.owes(&tp, end);
                        self.send(vec![tp.at(end)], false);
                    }
                }
            }
        }
        Ok(())
    }
    fn owes(&mut self, tp: &TopicPartition, end: i64) {
        if self.owns.contains(tp) {
            self.due.insert(tp.clone(), end);
        }
    }

    fn changes_its_mind(&mut self, broker: &mut Broker, dice: &mut Dice, calm: bool) -> Outcome {
        if calm {
            if !self.paused.is_empty() {
                self.s.resume(&partitions());
                self.paused.clear();
            }
            if self.topics != ["t", "u"] {
                self.topics = vec!["t", "u"];
                self.s.subscribe(&["t", "u"]).expect("names");
            }
            return Ok(());
        }

        let tp = partitions()[dice.below(3)].clone();
        let what = dice.below(40);
        if what < 9 {
            broker.note(|| format!("{} does {what} with {tp}", self.id));
        }

        match what {
            0 | 1 => {
                self.s.pause(std::slice::from_ref(&tp));
                self.paused.insert(tp);
            }
            2..=4 => {
                self.s.resume(std::slice::from_ref(&tp));
                self.paused.remove(&tp);
            }
            5 if self.owns.contains(&tp) => {
                let back = broker.committed.get(&tp).copied().unwrap_or(0);
                self.s.seek(&tp, back).map_err(|e| e.to_string())?;
                self.next.insert(tp.clone(), back);
                self.due.remove(&tp);
            }
            6 => {
                self.topics = dice.pick(&[&["t", "u"][..], &["t"], &["u"], &[]]).to_vec();
                self.s.subscribe(&self.topics).expect("names");
            }

            7 if !self.owns.is_empty() && !self.s.rebalance_pending && !self.s.auto_commit => {
                // It returns to its last commit.
                if self.sends() || !self.owns.iter().all(|tp| self.topics.contains(&&*tp.topic)) {
                    return Ok(());
                }
                let all: Vec<_> =
                    self.s.assignment().iter().map(|tp| tp.at(OFFSET_INVALID)).collect();
                self.s.assign(&all);
                let left = self.s.acknowledge_rebalance();
                self.send(left, false);
                for tp in &self.owns {
                    self.next.insert(tp.clone(), broker.committed.get(tp).copied().unwrap_or(0));
                }
                self.due.clear();
            }

            8 if self.s.auto_commit && !self.s.rebalance_pending => {
                // It begins again.
                let all = self.s.assignment();
                self.s.unassign(&all);
                let left = self.s.acknowledge_rebalance();
                self.send(left, false);
                self.owns.clear();
                self.next.clear();
                self.s.subscribe(&self.topics).expect("names");
            }
            _ => {}
        }
        Ok(())
    }

    fn reads(&mut self, broker: &mut Broker, dice: &mut Dice) -> Outcome {
        if let Some(batch) = &self.lease {
            let (records, at) = (batch.records().clone(), batch.take(1));
            if let Some(r) = records.get(at.start).filter(|_| !at.is_empty()) {
                return self.gets(
                    broker,
                    &TopicPartition::new(records.topic.clone(), records.partition),
                    r.offset,
                    r.offset + 1,
                    r.timestamp,
                );
            }
            self.lease = None;
        }

        self.s.mark_processed();
        self.s.poll_timed_out = false;
        self.s.last_poll_ms = broker.now_ms;
        let n = 1 + dice.below(5);
        if matches!(self.reads, Reads::Consume | Reads::Batches) {
            match self.ready(n) {
                Ready::No if dice.one_in(2) => return Ok(()),
                Ready::Event => {}
                _ => {
                    let done = if self.reads == Reads::Consume { Done::Back } else { Done::Asked };
                    return self.takes_records(broker, n, done);
                }
            }
        }

        if let Some(e) = self.s.next_event() {
            if dice.one_in(8) && matches!(e, Event::Assign(_) | Event::Revoke { .. }) {
                // Its callback takes long.
                (self.late, self.stalls) = (Some(e), dice.below(150));
                return Ok(());
            }
            return self.answers(broker, e);
        }

        match self.reads {
            Reads::BorrowedBatch => {
                if let Some(QueueItem::CompletedFetch(mut l)) = self.s.pop() {
                    l.read();
                    self.lease = self.s.lease(l, &self.cfg);
                }
                Ok(())
            }
            _ => self.takes_records(broker, 1, Done::Given),
        }
    }
    fn ready(&mut self, n: usize) -> Ready {
        loop {
            match self.s.readiness(n, &self.cfg) {
                Readiness::Known(r) => return r,
                Readiness::NeedsDecoding(at, mut load) => {
                    load.read();
                    self.s.put_in(at, load);
                }
            }
        }
    }
    fn takes_records(&mut self, broker: &mut Broker, max: usize, done: Done) -> Outcome {
        let (mut out, mut given) = (Vec::new(), 0);
        while given < max {
            match self.s.pop() {
                None => break,
                Some(QueueItem::CompletedFetch(mut load)) => {
                    load.read();
                    given += self.s.deliver(
                        load,
                        max - given,
                        done,
                        &self.cfg,
                        || broker.now_ms,
                        &mut out,
                    );
                }
                Some(other) => return Err(format!("{:?} is unexpected", event_of(other))),
            }
        }
        for e in out {
            let Event::Records(r) = e else { return Err(format!("{e:?} among records")) };
            self.gets(
                broker,
                &TopicPartition::new(r.topic.clone(), r.partition),
                r.first_offset(),
                r.last_offset() + 1,
                r.timestamps()[0],
            )?;
        }
        Ok(())
    }

    /// Records come to the program.
    fn gets(
        &mut self,
        broker: &mut Broker,
        tp: &TopicPartition,
        first: i64,
        end: i64,
        time: i64,
    ) -> Outcome {
        broker.note(|| format!("{} gets {first}..{end} of {tp}", self.id));
        if time != broker.record_time(tp) {
            self.obsolete.push(tp.at(end));
            return Ok(());
        }
        let wrong = match () {
            () if !self.owns.contains(tp) => "its partition went",
            () if self.paused.contains(tp) => "its partition is paused",
            () if !self.topics.contains(&&*tp.topic) => "its topic is not subscribed any more",
            () if self.next.get(tp).is_some_and(|next| *next != first) => "it is out of order",
            () => "",
        };
        if !wrong.is_empty() {
            return Err(format!(
                "{} gets {first} of {tp} though {wrong} ({:?})",
                self.id,
                self.next.get(tp)
            ));
        }
        self.next.insert(tp.clone(), end);
        self.hand.push((tp.clone(), first, end));
        if matches!(self.reads, Reads::Poll | Reads::BorrowedBatch) {
            // One record is what a program risks that reads one by one.
            broker.is_done(tp, first, end);
            if self.commits == Commits::Auto {
                self.owes(tp, end);
            }
        }
        Ok(())
    }

    fn answers(&mut self, broker: &mut Broker, e: Event) -> Outcome {
        match e {
            Event::Assign(offers) => {
                if broker.cooperative {
                    let new: Vec<_> = offers
                        .iter()
                        .filter(|o| !self.s.cursors.contains_key(&o.tp()))
                        .cloned()
                        .collect();
                    self.s.add(&new).map_err(|e| e.to_string())?;
                } else {
                    self.s.assign(&offers);
                }
                let has = self.s.assignment();
                self.owns.extend(
                    offers.iter().map(TopicPartitionOffset::tp).filter(|tp| has.contains(tp)),
                );
            }
            Event::Revoke { partitions, .. } => {
                if self.on_revoke == OnRevoke::GivesBack {
                    let partitions: Vec<_> =
                        partitions.iter().map(TopicPartitionOffset::tp).collect();
                    self.s.check_assigned(&partitions).map_err(|e| e.to_string())?;
                    self.s.unassign(&partitions);
                }
            }
            Event::Committed { .. } => return Ok(()),
            other => return Err(format!("{other:?} is unexpected")),
        }
        let left = self.s.acknowledge_rebalance();
        self.send(left, false);
        Ok(())
    }

    /// `close()`: what was begun has its outcome, what is done is committed, and the group knows.
    fn close(&mut self, broker: &mut Broker) -> Outcome {
        broker.note(|| format!("{} closes", self.id));
        (self.s.closed, self.gone) = (true, true);
        self.s.on_graceful_end();
        if self.reads == Reads::Consume {
            for (tp, first, end) in self.hand.iter().chain(&self.void) {
                broker.is_done(tp, *first, *end);
            }
        }
        if broker.heartbeat(self.id).is_none() {
            return Ok(());
        }
        while self.s.has_pending_commits(self.s.begun()) {
            self.deliver(broker)?;
        }
        if self.s.auto_commit {
            let mut last = self.s.uncommitted();
            let ids = self.s.topic_ids(&last);
            if !last.is_empty() && !broker.commit(self.id, self.generation, &mut last, &ids)? {
                self.due.clear(); // The group is rebalancing.
            }
        }
        broker.leave(self.id);
        self.keeps_word(broker, &[])
    }
}
