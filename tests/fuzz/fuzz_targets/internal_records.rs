//! Records of the metadata log and of __consumer_offsets, as a start reads them from the disk.
#![no_main]
use wellhead_fuzz::parts;
use wellhead_state::image::{GroupDefaults, ImageSettings, MetadataImage};
use wellhead_state::{group, image};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let [key, value, more] = parts::<3>(data);
    if let Ok(record) = group::decode(key, Some(value)) {
        // Membership values are decoded at the end of a load.
        let now = group::Now { mono_ms: 0, wall_ms: 0 };
        let mut groups = group::GroupMetadataManager::new(group::GroupConfig::default());
        groups.replay(now, record, None);
        groups.loaded(now, &mut group::Effects::default());
    }
    let _ = group::decode(key, None);
    let mut i = MetadataImage::new(ImageSettings {
        cluster_id: "c".into(),
        node_id: 1,
        default_partitions: 1,
        default_replication_factor: Some(1),
        is_min_isr_configured: true,
        groups: GroupDefaults::default(),
    });
    let mut good = true;
    for record in [key, value, more] {
        if let Ok(image::MetadataEntry::Record(r)) = image::decode(record) {
            good &= i.replay(&r).is_ok();
        }
    }
    if good {
        // The image's own records make it again.
        let mut again = MetadataImage::new(ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        });
        for r in i.snapshot() {
            again.replay(&r).expect("a record of a snapshot");
        }
        assert_eq!(again.snapshot(), i.snapshot());
    }
});
