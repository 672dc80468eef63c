//! What the parts of a running worker act on: the engine, its clients, and the loop's flags.

use super::assignment::Assignment;
use super::context::Context;
use super::deployed_topics::{DeployedTopics, TopicChange};
use crate::run::manifest::MisplacedRecord;
use crate::run::port::Consumer;
use crate::run::restore::StoreToRestore;
use crate::run::writer::RecordWriter;
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::{Engine, TaskId};

pub struct ActiveTasks {
    pub engine: Engine,
    pub consumer: Box<dyn Consumer>,
    pub writer: RecordWriter,
    /// Writes the plan topic if `writer` is transactional.
    pub plan_writer: Option<RecordWriter>,
    pub topics: DeployedTopics,
    pub assignment: Assignment,

    /// Something has changed that the next commit must record.
    pub dirty: bool,
    /// The deployment is outdated: after this iteration, the member leaves its group and starts
    /// again. That can happen in any phase, which still decides what the final commit may do.
    pub needs_restart: bool,
    /// More work is ready, so the next poll does not block.
    pub eager: bool,
}

impl ActiveTasks {
    /// Whether a topic was recreated, or a source has more partitions. A deleted internal topic is
    /// an error, so that the worker restarts without a commit, which could not succeed.
    pub fn topics_changed(&mut self, cx: &Context) -> Result<bool> {
        match self.topics.verify(cx)? {
            Some(TopicChange::Deleted(topic)) => {
                let text =
                    format!("the internal topic {topic} was deleted, or access to it is denied");
                self.needs_restart = true;
                Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, text))
            }
            change => Ok(change.is_some()),
        }
    }

    /// Checks whether the deployment still matches the cluster. If not, the worker restarts.
    pub fn refresh(&mut self, cx: &mut Context, suspect: Option<MisplacedRecord>) -> Result<bool> {
        let writer = self.plan_writer.as_mut().unwrap_or(&mut self.writer);
        self.needs_restart = !self.topics.refresh(cx, writer, suspect)?;
        Ok(!self.needs_restart)
    }

    pub fn watch_plan(&mut self, cx: &mut Context) -> Result<()> {
        self.topics.follow_plan(cx)?;
        if !self.needs_restart && self.topics.poll_plan()? {
            self.refresh(cx, None)?;
        }
        Ok(())
    }

    /// Writes a whole store to a changelog that ends at `end`, without a transaction.
    pub fn copy_store(
        &mut self,
        store: &StoreToRestore,
        to: &TopicPartition,
        end: i64,
    ) -> Result<()> {
        let writer = self.plan_writer.as_mut().unwrap_or(&mut self.writer);
        writer.track_changelog(&to.topic, to.partition, end);
        writer.write_store(&mut self.engine, store.task, &store.spec.name, &to.topic)?;
        if let Some(writer) = &mut self.plan_writer {
            writer.flush()?;
            self.writer.take_changelogs(writer);
        }
        self.dirty = true;
        Ok(())
    }

    pub fn close_tasks(&mut self, stays: impl Fn(TaskId) -> bool) {
        let closing: Vec<TaskId> = self.engine.tasks().filter(|id| !stays(*id)).collect();
        for id in closing {
            self.engine.close(id);
        }
    }

    /// Leaves the group.
    pub fn close(&self) -> Result<()> {
        // The next owner would wait for an open transaction, so that is aborted first.
        self.writer.close();
        self.plan_writer.iter().for_each(RecordWriter::close);
        self.consumer.close()
    }
}
