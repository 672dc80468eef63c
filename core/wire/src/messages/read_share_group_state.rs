//! Generated from Kafka's message definitions; do not edit (cargo run -p wellhead-wire --example wire-gen).

pub mod read_share_group_state_request {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ReadShareGroupStateRequest {
        pub group_id: String,
        pub topics: Vec<ReadStateData>,
    }
    impl Element for ReadShareGroupStateRequest {
        const MIN_SIZE: usize = 3;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.group_id = r.string(f)?;
            x.topics = r.array(v, f)?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.string(&self.group_id, f)?;
            w.array(&self.topics, v, f)?;
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ReadStateData {
        pub topic_id: TopicId,
        pub partitions: Vec<PartitionData>,
    }
    impl Element for ReadStateData {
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
        pub partition: i32,
        pub leader_epoch: i32,
    }
    impl Element for PartitionData {
        const MIN_SIZE: usize = 9;
        fn read(r: &mut Reader<'_>, _: i16, _: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.partition = r.i32()?;
            x.leader_epoch = r.i32()?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, _: bool) -> Result<(), EncodeError> {
            w.i32(self.partition);
            w.i32(self.leader_epoch);
            w.u8(0);
            Ok(())
        }
    }

    message!(ReadShareGroupStateRequest, 84, 0, 0, 0);
    impl Request for ReadShareGroupStateRequest {
        type Response = crate::messages::ReadShareGroupStateResponse;
    }
}

pub mod read_share_group_state_response {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ReadShareGroupStateResponse {
        pub results: Vec<ReadStateResult>,
    }
    impl Element for ReadShareGroupStateResponse {
        const MIN_SIZE: usize = 2;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.results = r.array(v, f)?;
            r.skip_tags()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.array(&self.results, v, f)?;
            w.u8(0);
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ReadStateResult {
        pub topic_id: TopicId,
        pub partitions: Vec<PartitionResult>,
    }
    impl Element for ReadStateResult {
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

    #[derive(Debug, Clone, PartialEq)]
    pub struct PartitionResult {
        pub partition: i32,
        pub error_code: i16,
        pub error_message: Option<String>,
        pub state_epoch: i32,
        pub start_offset: i64,
        pub state_batches: Vec<StateBatch>,
        pub dead_lettered: i64,
        pub discarded: i64,
        pub lost: i64,
        pub leader_epoch: i32,
        pub sequence: i64,
        pub scanned_offset: i64,
        pub packed_batches: Bytes,
        pub partition_count: i32,
    }
    impl Default for PartitionResult {
        fn default() -> Self {
            Self {
                partition: Default::default(),
                error_code: Default::default(),
                error_message: Default::default(),
                state_epoch: Default::default(),
                start_offset: Default::default(),
                state_batches: Default::default(),
                dead_lettered: Default::default(),
                discarded: Default::default(),
                lost: Default::default(),
                leader_epoch: -1,
                sequence: Default::default(),
                scanned_offset: Default::default(),
                packed_batches: Default::default(),
                partition_count: Default::default(),
            }
        }
    }
    impl Element for PartitionResult {
        const MIN_SIZE: usize = 21;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.partition = r.i32()?;
            x.error_code = r.i16()?;
            x.error_message = r.opt_string(f, true)?;
            x.state_epoch = r.i32()?;
            x.start_offset = r.i64()?;
            x.state_batches = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.dead_lettered = r.i64()?,
                    10001 => x.discarded = r.i64()?,
                    10002 => x.lost = r.i64()?,
                    10003 => x.leader_epoch = r.i32()?,
                    10004 => x.sequence = r.i64()?,
                    10005 => x.scanned_offset = r.i64()?,
                    10006 => x.packed_batches = r.bytes(f)?,
                    10007 => x.partition_count = r.i32()?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, v: i16, f: bool) -> Result<(), EncodeError> {
            w.i32(self.partition);
            w.i16(self.error_code);
            w.opt_string(self.error_message.as_deref(), f, true, "error_message")?;
            w.i32(self.state_epoch);
            w.i64(self.start_offset);
            w.array(&self.state_batches, v, f)?;
            let t = w.tags();
            if self.dead_lettered != 0 {
                let at = w.tag(t, 10000);
                w.i64(self.dead_lettered);
                w.end_tag(at)?;
            }
            if self.discarded != 0 {
                let at = w.tag(t, 10001);
                w.i64(self.discarded);
                w.end_tag(at)?;
            }
            if self.lost != 0 {
                let at = w.tag(t, 10002);
                w.i64(self.lost);
                w.end_tag(at)?;
            }
            if self.leader_epoch != -1 {
                let at = w.tag(t, 10003);
                w.i32(self.leader_epoch);
                w.end_tag(at)?;
            }
            if self.sequence != 0 {
                let at = w.tag(t, 10004);
                w.i64(self.sequence);
                w.end_tag(at)?;
            }
            if self.scanned_offset != 0 {
                let at = w.tag(t, 10005);
                w.i64(self.scanned_offset);
                w.end_tag(at)?;
            }
            if !self.packed_batches.is_empty() {
                let at = w.tag(t, 10006);
                w.bytes(&self.packed_batches, f)?;
                w.end_tag(at)?;
            }
            if self.partition_count != 0 {
                let at = w.tag(t, 10007);
                w.i32(self.partition_count);
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct StateBatch {
        pub first_offset: i64,
        pub last_offset: i64,
        pub delivery_state: i8,
        pub delivery_count: i16,
        pub reason: Option<String>,
        pub due_timestamp: i64,
        pub interruptions: i16,
        pub flags: i8,
        pub member_id: Option<String>,
    }
    impl Element for StateBatch {
        const MIN_SIZE: usize = 20;
        fn read(r: &mut Reader<'_>, _: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.first_offset = r.i64()?;
            x.last_offset = r.i64()?;
            x.delivery_state = r.i8()?;
            x.delivery_count = r.i16()?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    10000 => x.reason = r.opt_string(f, true)?,
                    10001 => x.due_timestamp = r.i64()?,
                    10002 => x.interruptions = r.i16()?,
                    10003 => x.flags = r.i8()?,
                    10004 => x.member_id = r.opt_string(f, true)?,
                    _ => r.skip_tag(),
                }
                r.end_tag(&t)?;
            }
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, f: bool) -> Result<(), EncodeError> {
            w.i64(self.first_offset);
            w.i64(self.last_offset);
            w.i8(self.delivery_state);
            w.i16(self.delivery_count);
            let t = w.tags();
            if self.reason.is_some() {
                let at = w.tag(t, 10000);
                w.opt_string(self.reason.as_deref(), f, true, "reason")?;
                w.end_tag(at)?;
            }
            if self.due_timestamp != 0 {
                let at = w.tag(t, 10001);
                w.i64(self.due_timestamp);
                w.end_tag(at)?;
            }
            if self.interruptions != 0 {
                let at = w.tag(t, 10002);
                w.i16(self.interruptions);
                w.end_tag(at)?;
            }
            if self.flags != 0 {
                let at = w.tag(t, 10003);
                w.i8(self.flags);
                w.end_tag(at)?;
            }
            if self.member_id.is_some() {
                let at = w.tag(t, 10004);
                w.opt_string(self.member_id.as_deref(), f, true, "member_id")?;
                w.end_tag(at)?;
            }
            Ok(())
        }
    }

    message!(ReadShareGroupStateResponse, 84, 0, 0, 0);
    impl Response for ReadShareGroupStateResponse {
        fn throttle_ms(&self) -> i32 {
            0
        }
    }
}
