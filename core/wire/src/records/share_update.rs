//! Generated from Kafka's message definitions; do not edit (cargo run -p wellhead-wire --example wire-gen).

pub mod share_update_key {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq, Default)]
    pub struct ShareUpdateKey {
        pub group_id: String,
        pub topic_id: TopicId,
        pub partition: i32,
    }
    impl Element for ShareUpdateKey {
        const MIN_SIZE: usize = 22;
        fn read(r: &mut Reader<'_>, _: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.group_id = r.string(f)?;
            x.topic_id = r.uuid()?;
            x.partition = r.i32()?;
            Ok(x)
        }
        fn write(&self, w: &mut Writer, _: i16, f: bool) -> Result<(), EncodeError> {
            w.string(&self.group_id, f)?;
            w.uuid(self.topic_id);
            w.i32(self.partition);
            Ok(())
        }
    }

    message!(ShareUpdateKey, 1, 0, 0, i16::MAX);
}

pub mod share_update_value {
    use crate::generated::*;

    #[derive(Debug, Clone, PartialEq)]
    pub struct ShareUpdateValue {
        pub snapshot_epoch: i32,
        pub leader_epoch: i32,
        pub start_offset: i64,
        pub delivery_complete_count: i32,
        pub state_batches: Vec<StateBatch>,
        pub dead_lettered: i64,
        pub discarded: i64,
        pub lost: i64,
        pub sequence: i64,
        pub scanned_offset: i64,
        pub packed_batches: Bytes,
        pub partition_count: i32,
    }
    impl Default for ShareUpdateValue {
        fn default() -> Self {
            Self {
                snapshot_epoch: Default::default(),
                leader_epoch: Default::default(),
                start_offset: Default::default(),
                delivery_complete_count: -1,
                state_batches: Default::default(),
                dead_lettered: Default::default(),
                discarded: Default::default(),
                lost: Default::default(),
                sequence: Default::default(),
                scanned_offset: Default::default(),
                packed_batches: Default::default(),
                partition_count: Default::default(),
            }
        }
    }
    impl Element for ShareUpdateValue {
        const MIN_SIZE: usize = 18;
        fn read(r: &mut Reader<'_>, v: i16, f: bool) -> Result<Self, DecodeError> {
            let mut x = Self::default();
            x.snapshot_epoch = r.i32()?;
            x.leader_epoch = r.i32()?;
            x.start_offset = r.i64()?;
            x.state_batches = r.array(v, f)?;
            let mut t = r.tags()?;
            while let Some(tag) = r.next_tag(&mut t)? {
                match tag {
                    0 => x.delivery_complete_count = r.i32()?,
                    10000 => x.dead_lettered = r.i64()?,
                    10001 => x.discarded = r.i64()?,
                    10002 => x.lost = r.i64()?,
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
            w.i32(self.snapshot_epoch);
            w.i32(self.leader_epoch);
            w.i64(self.start_offset);
            w.array(&self.state_batches, v, f)?;
            let t = w.tags();
            if self.delivery_complete_count != -1 {
                let at = w.tag(t, 0);
                w.i32(self.delivery_complete_count);
                w.end_tag(at)?;
            }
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

    message!(ShareUpdateValue, 1, 0, 0, 0);
}
