//! In release 0.3, deleting its group reset an application. `WELLHEAD_COMPAT` restores that.

use crate::run::commit_log::CommitLog;
use crate::run::ranges::Connection;
use wellhead_base::Result;

/// Deletes the commit records if the group is gone, so that nothing restores its offsets.
pub fn start_over(connection: Connection<'_>, application: &str) -> Result<()> {
    // The group is read last, because another process may make its first commit meanwhile.
    let recorded: Vec<_> = CommitLog::load(connection, application)?.into_keys().collect();
    if recorded.is_empty()
        || !connection.cluster.members(application)?.is_empty()
        || !connection.cluster.group_offsets(application)?.is_empty()
    {
        return Ok(());
    }

    // A process may have died while the markers of its first transaction were being written.
    connection.cluster.await_stable_offsets(application, &recorded)?;
    if !connection.cluster.group_offsets(application)?.is_empty() {
        return Ok(());
    }

    tracing::warn!(
        target: "wellhead_streams::run::worker::startup",
        "{application} starts over, because its group was deleted or has expired and \
         WELLHEAD_COMPAT is 0.3"
    );
    CommitLog::clear(connection, application)
}
