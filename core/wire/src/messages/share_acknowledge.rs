//! Generated from Kafka's message definitions; do not edit (cargo run -p wellhead-wire --example wire-gen).

pub mod share_acknowledge_request {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq)]
    pub struct ShareAcknowledgeRequest {
        pub group_id: Option<String>,
        pub member_id: Option<String>,
        pub share_session_epoch: i32,
        pub is_renew_ack: bool,
        pub topics: Vec<AcknowledgeTopic>,
        pub queue_protocol: bool,
    }
    impl Default for ShareAcknowledgeRequest {
        fn default() -> Self {
            Self {
                group_id: Default::default(),
                member_id: Some(String::new()),
                share_session_epoch: Default::default(),
                is_renew_ack: Default::default(),
                topics: Default::default(),
                queue_protocol: Default::default(),
            }
        }
    }
    impl Element for ShareAcknowledgeRequest {
        const MIN_SIZE: usize = 8;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.group_id = r.opt_string(f, true)?;
            x.member_id = r.opt_string(f, true)?;
            x.share_session_epoch = r.i32()?;
            if v == 2 {
                x.is_renew_ack = r.bool()?;
            }
            x.topics = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.queue_protocol = r.bool()?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.opt_string(self.group_id.as_deref(), f, true, "group_id")?;
            w.opt_string(self.member_id.as_deref(), f, true, "member_id")?;
            w.i32(self.share_session_epoch);
            if v == 2 {
                w.bool(self.is_renew_ack);
            } else {
                absent(!self.is_renew_ack, "is_renew_ack", v)?;
            }
            w.array(&self.topics, v, f)?;
            let t = w.tags();
            if self.queue_protocol {
                let at = w.tag(t, 10000);
                w.bool(self.queue_protocol);
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct AcknowledgeTopic {
        pub topic_id: TopicId,
        pub partitions: Vec<AcknowledgePartition>,
    }
    impl Element for AcknowledgeTopic {
        const MIN_SIZE: usize = 18;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.topic_id = r.uuid()?;
            x.partitions = r.array(v, f)?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.uuid(self.topic_id);
            w.array(&self.partitions, v, f)?;
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct AcknowledgePartition {
        pub partition_index: i32,
        pub acknowledgement_batches: Vec<AcknowledgementBatch>,
        pub reclaim: bool,
    }
    impl Element for AcknowledgePartition {
        const MIN_SIZE: usize = 6;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.partition_index = r.i32()?;
            x.acknowledgement_batches = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.reclaim = r.bool()?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.i32(self.partition_index);
            w.array(&self.acknowledgement_batches, v, f)?;
            let t = w.tags();
            if self.reclaim {
                let at = w.tag(t, 10000);
                w.bool(self.reclaim);
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct AcknowledgementBatch {
        pub first_offset: i64,
        pub last_offset: i64,
        pub acknowledge_types: Vec<i8>,
        pub reason: Option<String>,
        pub unprocessed: bool,
        pub isolated: bool,
        pub interrupted: bool,
    }
    impl Element for AcknowledgementBatch {
        const MIN_SIZE: usize = 18;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.first_offset = r.i64()?;
            x.last_offset = r.i64()?;
            x.acknowledge_types = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.reason = r.opt_string(f, true)?,
                    10001 => x.unprocessed = r.bool()?,
                    10002 => x.isolated = r.bool()?,
                    10003 => x.interrupted = r.bool()?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.i64(self.first_offset);
            w.i64(self.last_offset);
            w.array(&self.acknowledge_types, v, f)?;
            let t = w.tags();
            if self.reason.is_some() {
                let at = w.tag(t, 10000);
                w.opt_string(self.reason.as_deref(), f, true, "reason")?;
                w.end_tag(at)?;
            }
            if self.unprocessed {
                let at = w.tag(t, 10001);
                w.bool(self.unprocessed);
                w.end_tag(at)?;
            }
            if self.isolated {
                let at = w.tag(t, 10002);
                w.bool(self.isolated);
                w.end_tag(at)?;
            }
            if self.interrupted {
                let at = w.tag(t, 10003);
                w.bool(self.interrupted);
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    message!(ShareAcknowledgeRequest, 79, 1, 2, 0);
    impl Request for ShareAcknowledgeRequest {
        type Response = crate::messages::ShareAcknowledgeResponse;
    }
}

pub mod share_acknowledge_response {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ShareAcknowledgeResponse {
        pub throttle_time_ms: i32,
        pub error_code: i16,
        pub error_message: Option<String>,
        pub acquisition_lock_timeout_ms: i32,
        pub responses: Vec<ShareAcknowledgeTopicResponse>,
        pub node_endpoints: Vec<NodeEndpoint>,
        pub queue_protocol: bool,
    }
    impl Element for ShareAcknowledgeResponse {
        const MIN_SIZE: usize = 10;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.throttle_time_ms = r.i32()?;
            x.error_code = r.i16()?;
            x.error_message = r.opt_string(f, true)?;
            if v == 2 {
                x.acquisition_lock_timeout_ms = r.i32()?;
            }
            x.responses = r.array(v, f)?;
            x.node_endpoints = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.queue_protocol = r.bool()?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.i32(self.throttle_time_ms);
            w.i16(self.error_code);
            w.opt_string(self.error_message.as_deref(), f, true, "error_message")?;
            if v == 2 {
                w.i32(self.acquisition_lock_timeout_ms);
            }
            w.array(&self.responses, v, f)?;
            w.array(&self.node_endpoints, v, f)?;
            let t = w.tags();
            if self.queue_protocol {
                let at = w.tag(t, 10000);
                w.bool(self.queue_protocol);
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ShareAcknowledgeTopicResponse {
        pub topic_id: TopicId,
        pub partitions: Vec<PartitionData>,
    }
    impl Element for ShareAcknowledgeTopicResponse {
        const MIN_SIZE: usize = 18;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.topic_id = r.uuid()?;
            x.partitions = r.array(v, f)?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.uuid(self.topic_id);
            w.array(&self.partitions, v, f)?;
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct PartitionData {
        pub partition_index: i32,
        pub error_code: i16,
        pub error_message: Option<String>,
        pub current_leader: LeaderIdAndEpoch,
        pub lost_records: Vec<LostRecords>,
    }
    impl Element for PartitionData {
        const MIN_SIZE: usize = 17;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.partition_index = r.i32()?;
            x.error_code = r.i16()?;
            x.error_message = r.opt_string(f, true)?;
            x.current_leader = LeaderIdAndEpoch::read(r, v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.lost_records = r.array(v, f)?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.i32(self.partition_index);
            w.i16(self.error_code);
            w.opt_string(self.error_message.as_deref(), f, true, "error_message")?;
            self.current_leader.write(w, v, f)?;
            let t = w.tags();
            if !self.lost_records.is_empty() {
                let at = w.tag(t, 10000);
                w.array(&self.lost_records, v, f)?;
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct LeaderIdAndEpoch {
        pub leader_id: i32,
        pub leader_epoch: i32,
    }
    impl Element for LeaderIdAndEpoch {
        const MIN_SIZE: usize = 9;
        fn read(r: &mut Reader<'_>, _: i16, _: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.leader_id = r.i32()?;
            x.leader_epoch = r.i32()?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, _: bool) -> Result<(), EncodeError> {
            w.i32(self.leader_id);
            w.i32(self.leader_epoch);
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct LostRecords {
        pub first_offset: i64,
        pub last_offset: i64,
        pub finished: bool,
    }
    impl Element for LostRecords {
        const MIN_SIZE: usize = 18;
        fn read(r: &mut Reader<'_>, _: i16, _: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.first_offset = r.i64()?;
            x.last_offset = r.i64()?;
            x.finished = r.bool()?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, _: bool) -> Result<(), EncodeError> {
            w.i64(self.first_offset);
            w.i64(self.last_offset);
            w.bool(self.finished);
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct NodeEndpoint {
        pub node_id: i32,
        pub host: String,
        pub port: i32,
        pub rack: Option<String>,
    }
    impl Element for NodeEndpoint {
        const MIN_SIZE: usize = 11;
        fn read(r: &mut Reader<'_>, _: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.node_id = r.i32()?;
            x.host = r.string(f)?;
            x.port = r.i32()?;
            x.rack = r.opt_string(f, true)?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, f: bool) -> Result<(), EncodeError> {
            w.i32(self.node_id);
            w.string(&self.host, f)?;
            w.i32(self.port);
            w.opt_string(self.rack.as_deref(), f, true, "rack")?;
            w.u8(0);
            Ok(())
        }
    }

    message!(ShareAcknowledgeResponse, 79, 1, 2, 0);
    impl Response for ShareAcknowledgeResponse {
        fn throttle_ms(&self) -> i32 {
            self.throttle_time_ms
        }
    }
}
