// The first view: health, brokers, and what one more failure would cost.
import { linked, partitionColumns } from "../components/kafka";
import { Badge, Loaded, Notice, Page, Section, Stats } from "../components/layout";
import { numeric, Table } from "../components/table";
import { bytes, count, plural, sum } from "../lib/format";
import { useApi } from "../lib/hooks";
import { href } from "../lib/router";
import type { Partition } from "../lib/types";
import { Configs } from "./configs";

interface Health {
  id: string | null;
  has_controller: boolean;
  brokers: Record<
    string,
    {
      address: string | null;
      rack: string | null;
      leaders: number;
      replicas: number;
      out_of_sync: number;
    }
  >;
  topics: number;
  partitions: number;
  offline: number;
  under_replicated: number;
  unhealthy: Partition[];
}

interface FailureCost {
  offline: number;
  unwritable: number;
  loses_quorum: boolean;
  is_last_broker: boolean;
}

interface Failures {
  costs: Record<string, FailureCost>;
  unknown: string[];
  voters: number[];
  controller: number | null;
  below_min_isr: number;
}

interface Disk {
  broker: number;
  path: string;
  offline: boolean;
  bytes: number;
  free: number | null;
}

export function Cluster() {
  const health = useApi<Health>("cluster");
  // These load after the health, and again as soon as it changes.
  const after = health.data ? { brokers: health.data.brokers } : null;
  const failures = useApi<Failures>("cluster/failures", after, 10_000);
  const storage = useApi<{ disks: Disk[] }>("cluster/disks", after, 10_000);
  const disks = storage.data?.disks ?? [];
  const hasAllDisks = !storage.error && storage.data?.warnings.length === 0;
  const unknown = [...(failures.data?.unknown ?? [])];
  if (failures.error || storage.error || (storage.data && !hasAllDisks && !unknown.length))
    unknown.push("Some checks failed.");
  const isComplete = !!failures.data && hasAllDisks && !unknown.length && !health.error;
  const problemCount = (n: number) => count(n || isComplete ? n : null);
  return (
    <Page title="Cluster" actions={<span class="muted mono">{health.data?.id}</span>}>
      <Loaded from={health} also={[failures, storage]}>
        {(cluster) => (
          <>
            {!health.error && (
              <Verdict
                cluster={cluster}
                failures={failures.data}
                disks={disks}
                unknown={unknown}
                isComplete={isComplete}
              />
            )}
            <Stats
              items={{
                "Brokers online": Object.values(cluster.brokers).filter((b) => b.address).length,
                Topics: count(cluster.topics),
                Partitions: count(cluster.partitions),
                "Under-replicated": problemCount(cluster.under_replicated),
                Offline: problemCount(cluster.offline),
                "Size on disk": bytes(hasAllDisks ? sum(disks.map((disk) => disk.bytes)) : null),
              }}
            />
            <Section title="Brokers">
              <Brokers cluster={cluster} failures={failures.data} />
            </Section>
            {failures.data && (
              <Section title="If one more broker fails">
                <Costs
                  costs={failures.data.costs}
                  isComplete={isComplete && cluster.has_controller}
                />
              </Section>
            )}
            {cluster.unhealthy.length > 0 && (
              <Section title="Partitions at risk">
                <Table<Partition>
                  label="Partitions at risk"
                  rows={cluster.unhealthy}
                  columns={[linked("Topic", "topic", (p) => p.topic), ...partitionColumns]}
                />
              </Section>
            )}
            {disks.length > 0 && (
              <Section title="Log directories">
                <Table<Disk>
                  label="Log directories"
                  rows={disks.toSorted((a, b) => a.broker - b.broker)}
                  columns={[
                    { title: "Broker", value: (d) => d.broker },
                    { title: "Path", value: (d) => d.path, class: "mono" },
                    { title: "Status", cell: (d) => <Online is={!d.offline} /> },
                    numeric("Size", (d) => d.bytes, bytes),
                    numeric("Free", (d) => d.free, bytes),
                  ]}
                />
              </Section>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

const Online = ({ is }: { is: boolean }) =>
  is ? <Badge tone="good">Online</Badge> : <Badge tone="bad">Offline</Badge>;

function Verdict({
  cluster,
  failures,
  disks,
  unknown,
  isComplete,
}: {
  cluster: Health;
  failures?: Failures;
  disks: Disk[];
  unknown: string[];
  isComplete: boolean;
}) {
  const ids = new Set([...Object.keys(cluster.brokers).map(Number), ...(failures?.voters ?? [])]);
  const down = [...ids].filter((id) => !cluster.brokers[id]?.address);
  const outages = [
    !cluster.has_controller && "There is no active controller, so this view may be stale.",
    cluster.offline && `${plural(cluster.offline, "partition")} cannot be read or written.`,
    failures?.below_min_isr &&
      `${plural(failures.below_min_isr, "partition")} cannot be written with acks=all.`,
  ].filter(Boolean);
  const risks = [
    ...down.map((id) => `Broker ${id} is down.`),
    cluster.under_replicated &&
      `${plural(cluster.under_replicated, "under-replicated partition")}.`,
    disks.some((disk) => disk.offline) && "A log directory is offline.",
  ].filter(Boolean);
  if (outages.length)
    return (
      <Notice tone="bad" title="Partly unavailable">
        {[...outages, ...risks, ...unknown].join(" ")}
      </Notice>
    );
  if (risks.length)
    return (
      <Notice tone="warn" title="Degraded">
        {[...risks, ...unknown].join(" ")}
      </Notice>
    );
  if (unknown.length)
    return (
      <Notice tone="warn" title="Health unknown">
        {unknown.join(" ")}
      </Notice>
    );
  if (!isComplete)
    return (
      <Notice tone="plain" title="Checking…">
        Reading the state of the quorum and the disks.
      </Notice>
    );
  return (
    <Notice tone="good" title="Healthy">
      Every partition has a leader, and all replicas are in sync.
    </Notice>
  );
}

function Brokers({ cluster, failures }: { cluster: Health; failures?: Failures }) {
  const rows = Object.entries(cluster.brokers).map(([id, broker]) => ({
    id: Number(id),
    ...broker,
  }));
  const role = (id: number) => {
    if (id === failures?.controller) return "Controller";
    return failures?.voters.includes(id) ? "Voter" : "Broker";
  };
  return (
    <Table<(typeof rows)[number]>
      label="Brokers"
      rows={rows}
      columns={[
        {
          title: "Broker",
          value: (b) => b.id,
          cell: (b) => <a href={href("broker", { name: b.id })}>Broker {b.id}</a>,
        },
        { title: "Status", cell: (b) => <Online is={b.address !== null} /> },
        { title: "Address", value: (b) => b.address, class: "mono" },
        { title: "Role", value: (b) => role(b.id) },
        { title: "Rack", value: (b) => b.rack },
        numeric("Leaders", (b) => b.leaders),
        numeric("Replicas", (b) => b.replicas),
        numeric("Out of sync", (b) => b.out_of_sync),
      ]}
    />
  );
}

function Costs({ costs, isComplete }: { costs: Failures["costs"]; isComplete: boolean }) {
  const consequences = ({ offline, unwritable, loses_quorum, is_last_broker }: FailureCost) => (
    <div class="list">
      {is_last_broker && <Badge tone="bad">No broker would remain</Badge>}
      {offline > 0 && <Badge tone="bad">{plural(offline, "partition")} would go offline</Badge>}
      {unwritable > 0 && (
        <Badge tone="warn">{plural(unwritable, "partition")} would reject writes</Badge>
      )}
      {loses_quorum && <Badge tone="bad">The metadata quorum would be lost</Badge>}
      {!offline &&
        !unwritable &&
        !loses_quorum &&
        !is_last_broker &&
        (isComplete ? <Badge tone="good">No outage</Badge> : <Badge>Unknown</Badge>)}
    </div>
  );
  return (
    <Table
      label="Cost of a failure"
      rows={Object.entries(costs)}
      columns={[
        { title: "Failure of", cell: ([id]) => `Broker ${id}`, class: "narrow" },
        { title: "Consequence", cell: ([, cost]) => consequences(cost) },
      ]}
    />
  );
}

export function Broker({ name }: { name: string }) {
  return (
    <Page title={`Broker ${name}`} parent={["", "Cluster"]}>
      <Configs kind="broker" name={name} />
    </Page>
  );
}
