"""Evaluates packaging/monitoring/alerts.yml with `promtool test rules`."""

import subprocess
from pathlib import Path

import yaml
from conftest import REPO, need

RULES = REPO / "packaging/monitoring/alerts.yml"
#: Each fault lasts longer than any rule's `for`.
MINUTES = 370
#: Series in promtool's notation, START+STEP, without the prefix `wellhead_`. All others are 0.
HEALTHY = {
    "up": "1+0",
    "controller_reachable": "1+0",
    "cluster_voters": "3+0",
    "data_directory_online": "1+0",
    "node_clock_trusted": "1+0",
    "disk_free_bytes": "10+0",
    "disk_size_bytes": "100+0",
    "group_lag_seconds": "600+0",
    "topic_oldest_transaction_age_seconds": "600+0",
    "node_replicas_repaired_total": "4+0",
    "tier_upload_age_seconds": "1200+0",
    "tier_upload_interval_seconds": "600+0",
}
#: What changes on both nodes, and exactly the alerts that fire.
CASES: list[tuple[dict[str, str], list[str]]] = [
    ({}, []),
    ({"up": "0+0"}, ["NodeUnreachable"]),
    ({"controller_active": "1+0"}, ["SeveralControllers"]),
    # The metadata of a node without a controller is stale, and raises no alert of its own.
    (
        {"controller_reachable": "0+0", "cluster_partitions_offline": "1+0"},
        ["NoController", "NodeIsolated"],
    ),
    ({"cluster_partitions_offline": "1+0"}, ["PartitionsOffline"]),
    ({"cluster_partitions_under_min_isr": "1+0"}, ["PartitionsUnderMinIsr"]),
    ({"cluster_partitions_under_replicated": "1+0"}, ["PartitionsUnderReplicated"]),
    ({"cluster_partitions_missing_replicas": "1+0"}, ["PartitionsMissingReplicas"]),
    ({"cluster_partitions_reassigning": "1+0"}, ["ReassignmentSlow"]),
    ({"cluster_brokers_down": "1+0"}, ["BrokersDown"]),
    ({"cluster_voters_down": "1+0"}, ["QuorumAtRisk"]),
    ({"cluster_voters_down": "1+0", "cluster_voters": "5+0"}, []),
    ({"cluster_voters_down": "2+0", "cluster_voters": "5+0"}, ["QuorumAtRisk"]),
    ({"node_replicas_damaged": "1+0"}, ["ReplicaDamaged"]),
    ({"node_replicas_repaired_total": "0+1"}, ["ReplicaRepaired"]),
    ({"data_directory_online": "0+0"}, ["DataDirectoryOffline"]),
    ({"node_clock_trusted": "0+0"}, ["ClockNotTrusted"]),
    ({"disk_free_bytes": "9+0"}, ["DiskAlmostFull"]),
    ({"group_lag_seconds": "601+0"}, ["ConsumerLag"]),
    ({"group_lag_unknown_partitions": "1+0"}, ["ConsumerLagUnknown"]),
    ({"topic_oldest_transaction_age_seconds": "601+0"}, ["TransactionBlocksConsumers"]),
    ({"hanging_transactions_aborted_total": "0+1"}, ["HangingTransactionAborted"]),
    ({"tier_upload_age_seconds": "1201+0"}, ["TierUploadsLate"]),
    ({"tier_restore_point_age_seconds": "3601+0"}, ["RestorePointOld"]),
    ({"tier_partitions_failing": "1+0"}, ["TierFailing"]),
    ({"tier_setup_failing": "1+0"}, ["TierFailing"]),
    ({"tier_read_only": "1+0"}, ["BackupStopped"]),
    ({"query_failed": "1+0"}, ["QueryFailed"]),
    ({"query_stalled": "1+0"}, ["QueryStalled"]),
    ({"query_dropped_records_total": "0+1"}, ["QueryDropsRecords"]),
    ({"share_lag_records": "5+0"}, ["QueueStalled"]),
    ({"share_lag_records": "5+0", "share_in_flight_records": "1+0"}, []),
    ({"share_lag_records": "5+0", "share_waiting_records": "5+0"}, []),
    ({"share_dead_letters_total": "0+1"}, ["JobsFail"]),
    ({"share_lost_records_total": "0+1"}, ["JobsLost"]),
    ({"share_discarded_records_total": "0+1"}, ["JobsLost"]),
]


def scenario(fault: dict[str, str], alerts: list[str]) -> dict[str, object]:
    zero = {name: "0+0" for changed, _ in CASES for name in changed}
    series = []
    for node, role in [("a", {"controller_active": "1+0"}), ("b", {})]:
        for name, values in (zero | HEALTHY | role | fault).items():
            metric = name if name == "up" else f"wellhead_{name}"
            labels = f'{{job="wellhead",instance="{node}"}}'
            series.append({"series": metric + labels, "values": f"{values}x{MINUTES // 10}"})
    firing = {
        "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": f"{MINUTES}m",
        "exp_samples": [{"labels": f'{{alertname="Wellhead{a}"}}', "value": 1} for a in alerts],
    }
    return {"interval": "10m", "input_series": series, "promql_expr_test": [firing]}


def test_each_alert_fires_for_its_fault_and_for_no_other(tmp_path: Path) -> None:
    (group,) = yaml.safe_load(RULES.read_text())["groups"]
    covered = {f"Wellhead{alert}" for _, alerts in CASES for alert in alerts}
    assert covered == {rule["alert"] for rule in group["rules"]}
    tests = [scenario(*case) for case in CASES]
    suite = {"rule_files": [str(RULES)], "evaluation_interval": "10m", "tests": tests}
    (tmp_path / "suite.yml").write_text(yaml.safe_dump(suite))
    command = [need("promtool"), "test", "rules", tmp_path / "suite.yml"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
