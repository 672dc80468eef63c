//! Async versions of the blocking [`Admin`] calls.

use crate::admin::{
    Acl, AclFilter, Admin, ClusterDescription, ConfigChange, ConfigEntry, ConfigResource,
    ConfigValue, DeletedAcls, GroupDescription, GroupDetails, GroupListing, ListedOffset, NewQueue,
    NewTopic, OffsetSpec, Outcomes, PartitionReassignment, ProducerState, QueueDescription, Quota,
    RedriveOptions, RedriveReport, ScramChange, ScramCredential, SharePartitionOffset,
    TransactionDescription, TransactionListing, WantedState,
};
use crate::types::{Metadata, TopicMetadata, TopicPartition, TopicPartitionOffset};
use std::time::Duration;
use wellhead_base::{Error, Result};

/// An async admin client. Clones share one client. Dropping a future does not cancel its call,
/// which runs until its timeout or `close`.
#[derive(Clone)]
pub struct AsyncAdmin(Admin);

impl From<Admin> for AsyncAdmin {
    fn from(admin: Admin) -> Self {
        Self(admin)
    }
}

impl AsyncAdmin {
    /// Like [`Admin::new`]. Does not wait for a broker.
    pub fn new<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<Self> {
        Admin::new(pairs).map(Self)
    }
    /// Like [`Admin::close`]. Does not wait.
    pub fn close(&self) {
        self.0.close();
    }
    /// The underlying admin client, for non-blocking calls.
    pub fn sync(&self) -> &Admin {
        &self.0
    }

    /// Like [`Admin::create_topics`].
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Outcomes<()>> {
        let topics = topics.to_vec();
        self.call(move |a| a.create_topics(&topics, timeout, validate_only)).await
    }
    /// Like [`Admin::delete_topics`].
    pub async fn delete_topics(&self, topics: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        let topics = owned(topics);
        self.call(move |a| a.delete_topics(&borrowed(&topics), timeout)).await
    }
    /// Like [`Admin::create_partitions`].
    pub async fn create_partitions(
        &self,
        topics: &[(&str, i32, Vec<Vec<i32>>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Outcomes<()>> {
        let topics: Vec<_> = topics.iter().map(|t| (t.0.to_owned(), t.1, t.2.clone())).collect();
        self.call(move |a| {
            let topics: Vec<_> = topics.iter().map(|t| (&*t.0, t.1, t.2.clone())).collect();
            a.create_partitions(&topics, timeout, validate_only)
        })
        .await
    }
    /// Like [`Admin::delete_records`].
    pub async fn delete_records(
        &self,
        before: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let before = before.to_vec();
        self.call(move |a| a.delete_records(&before, timeout)).await
    }
    /// Like [`Admin::metadata`].
    pub async fn metadata(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let topic = topic.map(str::to_owned);
        self.call(move |a| a.metadata(topic.as_deref(), timeout)).await
    }
    /// Like [`Admin::list_topics`].
    pub async fn list_topics(&self, topic: Option<&str>, timeout: Duration) -> Result<Metadata> {
        let topic = topic.map(str::to_owned);
        self.call(move |a| a.list_topics(topic.as_deref(), timeout)).await
    }
    /// Like [`Admin::describe_topics`].
    pub async fn describe_topics(
        &self,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Vec<TopicMetadata>> {
        let topics = owned(topics);
        self.call(move |a| a.describe_topics(&borrowed(&topics), timeout)).await
    }
    /// Like [`Admin::topic_operations`].
    pub async fn topic_operations(
        &self,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Vec<(String, i32)>> {
        let topics = owned(topics);
        self.call(move |a| a.topic_operations(&borrowed(&topics), timeout)).await
    }
    /// Like [`Admin::describe_cluster`].
    pub async fn describe_cluster(&self, timeout: Duration) -> Result<ClusterDescription> {
        self.call(move |a| a.describe_cluster(timeout)).await
    }
    /// Like [`Admin::describe_configs`].
    pub async fn describe_configs(
        &self,
        resources: &[ConfigResource],
        timeout: Duration,
    ) -> Result<Vec<(ConfigResource, Result<Vec<ConfigEntry>>)>> {
        let resources = resources.to_vec();
        self.call(move |a| a.describe_configs(&resources, timeout)).await
    }
    /// Like [`Admin::alter_configs`].
    pub async fn alter_configs(
        &self,
        changes: &[(ConfigResource, Vec<ConfigValue>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Vec<(ConfigResource, Result<()>)>> {
        let changes = changes.to_vec();
        self.call(move |a| a.alter_configs(&changes, timeout, validate_only)).await
    }
    /// Like [`Admin::incremental_alter_configs`].
    pub async fn incremental_alter_configs(
        &self,
        changes: &[(ConfigResource, Vec<ConfigChange>)],
        timeout: Duration,
        validate_only: bool,
    ) -> Result<Vec<(ConfigResource, Result<()>)>> {
        let changes = changes.to_vec();
        self.call(move |a| a.incremental_alter_configs(&changes, timeout, validate_only)).await
    }
    /// Like [`Admin::list_groups`].
    pub async fn list_groups(
        &self,
        states: &[&str],
        types: &[&str],
        timeout: Duration,
    ) -> Result<(Vec<GroupListing>, Vec<Error>)> {
        let states = owned(states);
        let types = owned(types);
        self.call(move |a| a.list_groups(&borrowed(&states), &borrowed(&types), timeout)).await
    }
    /// Like [`Admin::describe_groups`].
    pub async fn describe_groups(
        &self,
        groups: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<GroupDescription>> {
        let groups = owned(groups);
        self.call(move |a| a.describe_groups(&borrowed(&groups), timeout)).await
    }
    /// Like [`Admin::describe_group_details`].
    pub async fn describe_group_details(
        &self,
        groups: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<GroupDetails>> {
        let groups = owned(groups);
        self.call(move |a| a.describe_group_details(&borrowed(&groups), timeout)).await
    }
    /// Like [`Admin::group_configs`].
    pub async fn group_configs(&self, group: &str, timeout: Duration) -> Result<Vec<ConfigEntry>> {
        let group = group.to_owned();
        self.call(move |a| a.group_configs(&group, timeout)).await
    }
    /// Like [`Admin::set_group_configs`].
    pub async fn set_group_configs(
        &self,
        group: &str,
        configs: &[(&str, Option<&str>)],
        timeout: Duration,
    ) -> Result<()> {
        let group = group.to_owned();
        let configs: Vec<_> =
            configs.iter().map(|c| (c.0.to_owned(), c.1.map(str::to_owned))).collect();
        self.call(move |a| {
            let configs: Vec<_> = configs.iter().map(|c| (&*c.0, c.1.as_deref())).collect();
            a.set_group_configs(&group, &configs, timeout)
        })
        .await
    }
    /// Like [`Admin::dead_letter_topic`].
    pub async fn dead_letter_topic(
        &self,
        group: &str,
        timeout: Duration,
    ) -> Result<Option<String>> {
        let group = group.to_owned();
        self.call(move |a| a.dead_letter_topic(&group, timeout)).await
    }
    /// Like [`Admin::describe_queue`].
    pub async fn describe_queue(
        &self,
        group: &str,
        topic: &str,
        timeout: Duration,
    ) -> Result<QueueDescription> {
        let (group, topic) = (group.to_owned(), topic.to_owned());
        self.call(move |a| a.describe_queue(&group, &topic, timeout)).await
    }
    /// Like [`Admin::create_queue`].
    pub async fn create_queue(&self, queue: &NewQueue, timeout: Duration) -> Result<()> {
        let queue = queue.clone();
        self.call(move |a| a.create_queue(&queue, timeout)).await
    }
    /// Like [`Admin::list_share_group_offsets`].
    pub async fn list_share_group_offsets(
        &self,
        group: &str,
        timeout: Duration,
    ) -> Result<Vec<SharePartitionOffset>> {
        let group = group.to_owned();
        self.call(move |a| a.list_share_group_offsets(&group, timeout)).await
    }
    /// Like [`Admin::alter_share_group_offsets`].
    pub async fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let (group, offsets) = (group.to_owned(), offsets.to_vec());
        self.call(move |a| a.alter_share_group_offsets(&group, &offsets, timeout)).await
    }
    /// Like [`Admin::delete_share_group_offsets`].
    pub async fn delete_share_group_offsets(
        &self,
        group: &str,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        let (group, topics) = (group.to_owned(), owned(topics));
        self.call(move |a| a.delete_share_group_offsets(&group, &borrowed(&topics), timeout)).await
    }
    /// Like [`Admin::redrive`].
    pub async fn redrive(
        &self,
        group: &str,
        options: &RedriveOptions,
        timeout: Duration,
    ) -> Result<RedriveReport> {
        let (group, options) = (group.to_owned(), options.clone());
        self.call(move |a| a.redrive(&group, &options, timeout)).await
    }
    /// Like [`Admin::delete_groups`].
    pub async fn delete_groups(&self, groups: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        let groups = owned(groups);
        self.call(move |a| a.delete_groups(&borrowed(&groups), timeout)).await
    }
    /// Like [`Admin::list_group_offsets`].
    pub async fn list_group_offsets(
        &self,
        group: &str,
        partitions: Option<&[TopicPartition]>,
        require_stable: bool,
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let group = group.to_owned();
        let partitions = partitions.map(<[_]>::to_vec);
        self.call(move |a| {
            a.list_group_offsets(&group, partitions.as_deref(), require_stable, timeout)
        })
        .await
    }
    /// Like [`Admin::alter_group_offsets`].
    pub async fn alter_group_offsets(
        &self,
        group: &str,
        offsets: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let group = group.to_owned();
        let offsets = offsets.to_vec();
        self.call(move |a| a.alter_group_offsets(&group, &offsets, timeout)).await
    }
    /// Like [`Admin::delete_group_offsets`].
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        let group = group.to_owned();
        let partitions = partitions.to_vec();
        self.call(move |a| a.delete_group_offsets(&group, &partitions, timeout)).await
    }
    /// Like [`Admin::list_offsets`].
    pub async fn list_offsets(
        &self,
        specs: &[(TopicPartition, OffsetSpec)],
        read_committed: bool,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<ListedOffset>)>> {
        let specs = specs.to_vec();
        self.call(move |a| a.list_offsets(&specs, read_committed, timeout)).await
    }
    /// Like [`Admin::list_transactions`].
    pub async fn list_transactions(
        &self,
        states: &[&str],
        producer_ids: &[i64],
        min_duration: Option<Duration>,
        timeout: Duration,
    ) -> Result<(Vec<TransactionListing>, Vec<Error>)> {
        let (states, ids) = (owned(states), producer_ids.to_vec());
        self.call(move |a| a.list_transactions(&borrowed(&states), &ids, min_duration, timeout))
            .await
    }
    /// Like [`Admin::describe_transactions`].
    pub async fn describe_transactions(
        &self,
        ids: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<TransactionDescription>> {
        let ids = owned(ids);
        self.call(move |a| a.describe_transactions(&borrowed(&ids), timeout)).await
    }
    /// Like [`Admin::fence_producers`].
    pub async fn fence_producers(&self, ids: &[&str], timeout: Duration) -> Result<Outcomes<()>> {
        let ids = owned(ids);
        self.call(move |a| a.fence_producers(&borrowed(&ids), timeout)).await
    }
    /// Like [`Admin::describe_producers`].
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<Vec<ProducerState>>)>> {
        let partitions = partitions.to_vec();
        self.call(move |a| a.describe_producers(&partitions, timeout)).await
    }
    /// Like [`Admin::abort_transaction`].
    pub async fn abort_transaction(
        &self,
        partition: &TopicPartition,
        producer_id: i64,
        producer_epoch: i16,
        coordinator_epoch: i32,
        timeout: Duration,
    ) -> Result<()> {
        let tp = partition.clone();
        self.call(move |a| {
            a.abort_transaction(&tp, producer_id, producer_epoch, coordinator_epoch, timeout)
        })
        .await
    }
    /// Like [`Admin::remove_members`].
    pub async fn remove_members(
        &self,
        group: &str,
        members: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        let group = group.to_owned();
        let members = owned(members);
        self.call(move |a| a.remove_members(&group, &borrowed(&members), timeout)).await
    }
    /// Like [`Admin::reassign`].
    pub async fn reassign(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let moves = moves.to_vec();
        self.call(move |a| a.reassign(&moves, timeout)).await
    }
    /// Like [`Admin::reassign_keeping_factor`].
    pub async fn reassign_keeping_factor(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let moves = moves.to_vec();
        self.call(move |a| a.reassign_keeping_factor(&moves, timeout)).await
    }
    /// Like [`Admin::wanted_state`].
    pub async fn wanted_state(&self, timeout: Duration) -> Result<Option<WantedState>> {
        self.call(move |a| a.wanted_state(timeout)).await
    }
    /// Like [`Admin::set_decommissioning`].
    pub async fn set_decommissioning(&self, node: i32, on: bool, timeout: Duration) -> Result<()> {
        self.call(move |a| a.set_decommissioning(node, on, timeout)).await
    }
    /// Like [`Admin::list_reassignments`].
    pub async fn list_reassignments(
        &self,
        timeout: Duration,
    ) -> Result<Vec<PartitionReassignment>> {
        self.call(move |a| a.list_reassignments(timeout)).await
    }
    /// Like [`Admin::voters`].
    pub async fn voters(&self, timeout: Duration) -> Result<Vec<i32>> {
        self.call(move |a| a.voters(timeout)).await
    }
    /// Like [`Admin::describe_quorum`].
    pub async fn describe_quorum(&self, timeout: Duration) -> Result<(Vec<i32>, Vec<i32>)> {
        self.call(move |a| a.describe_quorum(timeout)).await
    }
    /// Like [`Admin::unregister_broker`].
    pub async fn unregister_broker(&self, id: i32, timeout: Duration) -> Result<()> {
        self.call(move |a| a.unregister_broker(id, timeout)).await
    }
    /// Like [`Admin::describe_quotas`].
    pub async fn describe_quotas(&self, timeout: Duration) -> Result<Vec<Quota>> {
        self.call(move |a| a.describe_quotas(timeout)).await
    }
    /// Like [`Admin::alter_quotas`].
    pub async fn alter_quotas(
        &self,
        quotas: &[Quota],
        timeout: Duration,
    ) -> Result<Vec<Result<()>>> {
        let quotas = quotas.to_vec();
        self.call(move |a| a.alter_quotas(&quotas, timeout)).await
    }
    /// Like [`Admin::create_acls`].
    pub async fn create_acls(&self, acls: &[Acl], timeout: Duration) -> Result<Vec<Result<()>>> {
        let acls = acls.to_vec();
        self.call(move |a| a.create_acls(&acls, timeout)).await
    }
    /// Like [`Admin::describe_acls`].
    pub async fn describe_acls(&self, filter: &AclFilter, timeout: Duration) -> Result<Vec<Acl>> {
        let filter = filter.clone();
        self.call(move |a| a.describe_acls(&filter, timeout)).await
    }
    /// Like [`Admin::delete_acls`].
    pub async fn delete_acls(
        &self,
        filters: &[AclFilter],
        timeout: Duration,
    ) -> Result<Vec<DeletedAcls>> {
        let filters = filters.to_vec();
        self.call(move |a| a.delete_acls(&filters, timeout)).await
    }
    /// Like [`Admin::describe_scram`].
    pub async fn describe_scram(
        &self,
        users: Option<&[&str]>,
        timeout: Duration,
    ) -> Result<Outcomes<Vec<ScramCredential>>> {
        let users = users.map(owned);
        self.call(move |a| a.describe_scram(users.as_deref().map(borrowed).as_deref(), timeout))
            .await
    }
    /// Like [`Admin::alter_scram`].
    pub async fn alter_scram(
        &self,
        changes: &[(String, ScramChange)],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        let changes = changes.to_vec();
        self.call(move |a| a.alter_scram(&changes, timeout)).await
    }
    /// Like [`Admin::set_password`].
    pub async fn set_password(&self, user: &str, password: &str, timeout: Duration) -> Result<()> {
        let user = user.to_owned();
        let password = password.to_owned();
        self.call(move |a| a.set_password(&user, &password, timeout)).await
    }
    /// Like [`Admin::elect_leaders`].
    pub async fn elect_leaders(
        &self,
        unclean: bool,
        partitions: Option<&[TopicPartition]>,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let partitions = partitions.map(<[_]>::to_vec);
        self.call(move |a| a.elect_leaders(unclean, partitions.as_deref(), timeout)).await
    }

    async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Admin) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let admin = self.0.clone();
        wellhead_net::spawn_blocking(move || call(&admin)).await?
    }
}

fn owned(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}
fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}
