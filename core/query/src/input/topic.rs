//! The scan of a topic, with its pushed-down conditions.

use crate::decode::EarlyFilter;
use crate::scan::{Range, Topic};
use std::sync::Arc;

/// The query applies its conditions again, so the range and the filter only save work.
#[derive(Clone, Debug)]
pub struct TopicScan {
    pub topic: Arc<Topic>,
    pub range: Range,
    pub filter: Option<EarlyFilter>,
}

impl TopicScan {
    pub(crate) fn all(topic: Arc<Topic>) -> TopicScan {
        TopicScan { topic, range: Range::default(), filter: None }
    }
}
