//! DescribeLogDirs: the disks of each broker and the size of each replica.

use super::Admin;
use super::call::{AdminCall, outcome};
use crate::types::TopicPartition;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_wire::messages::DescribeLogDirsRequest;

/// One log directory of one broker.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LogDirDescription {
    pub broker: i32,
    pub path: String,
    /// Set if the directory is offline.
    pub error: Option<Error>,
    /// The free space of its volume, if the broker reports it.
    pub usable_bytes: Option<u64>,
    /// The size of each replica in bytes.
    pub replicas: Vec<(TopicPartition, i64)>,
}

impl Admin {
    /// Describes the log directories of all brokers. The second list has the errors of brokers
    /// that failed.
    pub fn describe_log_dirs(
        &self,
        timeout: Duration,
    ) -> Result<(Vec<LogDirDescription>, Vec<Error>)> {
        self.run("describing log directories", timeout, describe)
    }
}

async fn describe(mut call: AdminCall) -> Result<(Vec<LogDirDescription>, Vec<Error>)> {
    let request = DescribeLogDirsRequest { topics: None };
    let (responses, errors) = call.broadcast(request, |r| r.error_code).await?;
    let mut directories = Vec::new();
    for (broker, response) in responses {
        for directory in response.results {
            let mut replicas = Vec::new();
            for topic in directory.topics {
                let name: Arc<str> = topic.name.into();
                for p in topic.partitions {
                    let partition = TopicPartition::new(name.clone(), p.partition_index);
                    replicas.push((partition, p.partition_size));
                }
            }
            directories.push(LogDirDescription {
                broker,
                path: directory.log_dir,
                error: outcome(directory.error_code, None).err(),
                usable_bytes: u64::try_from(directory.usable_bytes).ok(),
                replicas,
            });
        }
    }
    Ok((directories, errors))
}
