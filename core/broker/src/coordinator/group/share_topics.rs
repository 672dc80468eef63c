//! The topics of a share group, for the APIs that list, alter and delete its delivery state.

use super::{CoordinatorResult, GroupCoordinator};
use wellhead_base::TopicId;

impl GroupCoordinator {
    /// The topics for which the group may have delivery state.
    pub async fn share_topics(
        &self,
        group: &str,
        require_empty: bool,
    ) -> CoordinatorResult<Vec<TopicId>> {
        let id = group.to_owned();
        self.update(group, false, move |groups, _, _| groups.share_topics(&id, require_empty))
            .await?
    }

    /// Creates the group if it is missing, and fails if it has members.
    pub async fn add_share_topics(
        &self,
        group: &str,
        topics: Vec<TopicId>,
    ) -> CoordinatorResult<()> {
        let id = group.to_owned();
        self.update(group, true, move |g, now, fx| g.add_share_topics(now, &id, &topics, fx))
            .await?
    }

    /// Fails if the group has members.
    pub async fn remove_share_topics(
        &self,
        group: &str,
        topics: Vec<TopicId>,
    ) -> CoordinatorResult<()> {
        let id = group.to_owned();
        self.update(group, false, move |g, now, fx| g.remove_share_topics(now, &id, &topics, fx))
            .await?
    }
}
