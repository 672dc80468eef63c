//! Tests that the client honours and reports throttle times.

use super::*;
use crate::stats::Throttled;

#[test]
fn a_throttled_client_waits_and_reports_it() {
    let at: Arc<Mutex<Vec<Instant>>> = Arc::default();
    let times = at.clone();
    let s = script::<DescribeClusterRequest>(1, move |_, n, _, _| {
        times.lock().push(Instant::now());
        Some(DescribeClusterResponse {
            throttle_time_ms: if n == 0 { 150 } else { 0 },
            cluster_id: "c".into(),
            ..Default::default()
        })
    });
    // The brokers' numbers are known from here on.
    s.admin.metadata(None, LONG).unwrap();
    for _ in 0..3 {
        s.admin.describe_cluster(LONG).unwrap();
    }
    // However slow the machine: the second request is not sent before the time is over.
    let at = at.lock().clone();
    assert!(at[1] - at[0] >= Duration::from_millis(150));
    let broker = s.fleet.first.clone();
    let reported = s.admin.inner.cluster.take_throttled();
    assert_eq!(
        reported,
        [
            Throttled { broker: broker.clone(), node: 1, ms: 150 },
            Throttled { broker, node: 1, ms: 0 }
        ]
    );
    assert!(s.admin.inner.cluster.take_throttled().is_empty());
}
