//! Kafka's names (`org.apache.kafka.common.protocol.Errors`) for the error codes that librdkafka
//! names differently. Server code uses these. A [`Code`] always prints librdkafka's name.

use crate::Code;

impl Code {
    /// Kafka's name for [`Code::UNKNOWN`].
    pub const UNKNOWN_SERVER_ERROR: Code = Code::UNKNOWN;
    /// Kafka's name for [`Code::NO_ERROR`].
    pub const NONE: Code = Code::NO_ERROR;
    /// Kafka's name for [`Code::INVALID_MSG`].
    pub const CORRUPT_MESSAGE: Code = Code::INVALID_MSG;
    /// Kafka's name for [`Code::UNKNOWN_TOPIC_OR_PART`].
    pub const UNKNOWN_TOPIC_OR_PARTITION: Code = Code::UNKNOWN_TOPIC_OR_PART;
    /// Kafka's name for [`Code::INVALID_MSG_SIZE`].
    pub const INVALID_FETCH_SIZE: Code = Code::INVALID_MSG_SIZE;
    /// Kafka's name for [`Code::NOT_LEADER_FOR_PARTITION`].
    pub const NOT_LEADER_OR_FOLLOWER: Code = Code::NOT_LEADER_FOR_PARTITION;
    /// Kafka's name for [`Code::MSG_SIZE_TOO_LARGE`].
    pub const MESSAGE_TOO_LARGE: Code = Code::MSG_SIZE_TOO_LARGE;
    /// Kafka's name for [`Code::STALE_CTRL_EPOCH`].
    pub const STALE_CONTROLLER_EPOCH: Code = Code::STALE_CTRL_EPOCH;
    /// Kafka's name for [`Code::TOPIC_EXCEPTION`].
    pub const INVALID_TOPIC_EXCEPTION: Code = Code::TOPIC_EXCEPTION;
}
