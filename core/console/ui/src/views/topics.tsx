// The list of topics, and one topic.
import { useMemo, useRef } from "preact/hooks";
import { Checkbox } from "../components/forms";
import { Links, linked, partitionColumns } from "../components/kafka";
import { Badge, Empty, Loaded, Notice, Page, Stats, Tabs } from "../components/layout";
import { numeric, Table } from "../components/table";
import { own } from "../lib/api";
import { bytes, count, duration, type Maybe, plural, rate, sum } from "../lib/format";
import { type Counter, useApi, useRates } from "../lib/hooks";
import { displayName } from "../lib/query-names";
import { href, route, setParams } from "../lib/router";
import type { Consumer, Partition } from "../lib/types";
import { Configs } from "./configs";
import { GroupTable } from "./groups";
import { QueueTable } from "./queues";
import { Records } from "./records";
import { AddPartitions, CreateTopic, DeleteTopic, EmptyTopic, Produce } from "./topic-actions";

interface Summary {
  name: string;
  partitions: number;
  replicas: number | null;
  unknown: boolean;
  offline: boolean;
  under_replicated: boolean;
}

interface TopicStats {
  topics: Record<
    string,
    Counter & { records: number; may_be_compacted: boolean; bytes: number | null }
  >;
  consumers: Record<string, Consumer[]>;
}

type Retention = Record<"cleanup.policy" | "retention.ms" | "retention.bytes", string>;

interface PartitionDetail extends Partition {
  last_stable: number | null;
  offsets: { start: number; end: number } | null;
  bytes: number | null;
  tier: {
    local_start: number | null;
    uploaded_end: number;
    upload_age_ms: number;
    is_late: boolean;
  } | null;
}

interface Detail {
  partitions: PartitionDetail[];
  /** The offsets at or after the last stable offsets. */
  blocked: number;
  may_be_compacted: boolean;
}

/** Compaction leaves offsets without a record. */
const recordCount = (offsets: Maybe<number>, topic?: { may_be_compacted: boolean }) =>
  `${offsets && topic?.may_be_compacted ? "at most " : ""}${count(offsets)}`;

function retentionText(configs: Retention): string {
  const [ms, size] = [Number(configs["retention.ms"]), Number(configs["retention.bytes"])];
  const policy = configs["cleanup.policy"];
  const limits = [ms >= 0 && duration(ms), size >= 0 && `${bytes(size)} per partition`];
  const parts = [
    policy.includes("compact") && "Compacted",
    ...(policy.includes("delete") ? limits : []),
  ];
  return parts.filter(Boolean).join(", ") || "Forever";
}

export const isInternal = (topic: string) =>
  /^(_|wellhead-(query|sql)-)|-(changelog|repartition|streams-(plan|commits|endpoints))$/.test(
    topic,
  );

export function Topics() {
  const list = useApi<{ topics: Summary[] }>("topics");
  const stats = useApi<TopicStats>("topics/stats", list.data ? {} : null);
  const retention = useApi<{ topics: Record<string, Retention> }>(
    "topics/retention",
    list.data ? {} : null,
    30_000,
  );
  const rateOf = useRates(stats.data?.topics);
  const { internal, q } = route().params;
  const complete = (topic: Summary) => {
    const found = own(stats.data?.topics, topic.name);
    return !stats.error && found?.partitions === topic.partitions ? found : undefined;
  };
  const status = (topic: Summary) => {
    if (topic.offline) return <Badge tone="bad">Offline</Badge>;
    if (topic.unknown || list.error) return <Badge>Unknown</Badge>;
    return topic.under_replicated ? (
      <Badge tone="warn">Under-replicated</Badge>
    ) : (
      <Badge tone="good">In sync</Badge>
    );
  };
  return (
    <Page title="Topics" actions={<CreateTopic />}>
      <Loaded from={list} also={[stats]}>
        {({ topics }) => (
          <Table<Summary>
            label="Topics"
            searchable
            rows={topics.filter((topic) => internal || q || !isInternal(topic.name))}
            tools={
              <Checkbox
                label="Show internal topics"
                checked={!!internal}
                onChange={(on) => setParams({ internal: on ? 1 : null })}
              />
            }
            empty={
              <Empty title="No topics">
                There are none that you may describe. <code>wellhead load FILE</code> or a producer
                creates one.
              </Empty>
            }
            columns={[
              linked("Topic", "topic", (t) => t.name),
              {
                title: "Status",
                value: (t) => -2 * Number(t.offline) - Number(t.under_replicated),
                cell: status,
              },
              numeric("Partitions", (t) => t.partitions),
              numeric("Replicas", (t) => t.replicas),
              {
                title: "Retention",
                cell: (t) => {
                  const configs = own(retention.data?.topics, t.name);
                  return configs && retentionText(configs);
                },
              },
              {
                ...numeric("Records", (t: Summary) => complete(t)?.records),
                cell: (t) => recordCount(complete(t)?.records, complete(t)),
              },
              numeric("Size", (t) => complete(t)?.bytes, bytes),
              numeric("Rate", (t) => complete(t) && rateOf(t.name), rate),
              {
                title: "Consumers",
                cell: (t) => <Links to={own(stats.data?.consumers, t.name) ?? []} />,
              },
            ]}
          />
        )}
      </Loaded>
    </Page>
  );
}

export function Topic({ name }: { name: string }) {
  const topic = useApi<Detail>("topic", { name });
  const partitions = topic.data?.partitions ?? [];
  const counters = useMemo(() => {
    const end = topic.data && sum(partitions.map((p) => p.offsets?.end));
    return end === undefined ? undefined : { topic: { end, partitions: partitions.length } };
  }, [topic.data]);
  const rateOf = useRates(counters);
  // Short transactions come and go. Only one that outlasts a refresh gets a notice.
  const blockedAt = useRef(new Set<string>());
  const isStalled = useMemo(() => {
    const before = blockedAt.current;
    const blocked = partitions.filter((p) => (p.last_stable ?? Infinity) < (p.offsets?.end ?? 0));
    blockedAt.current = new Set(blocked.map((p) => `${p.id}@${p.last_stable}`));
    return [...blockedAt.current].some((position) => before.has(position));
  }, [topic.data]);
  const records = (p: PartitionDetail) => p.offsets && p.offsets.end - p.offsets.start;
  const tiers = partitions.flatMap((p) => p.tier ?? []);
  const uploadAge = tiers.reduce((oldest, tier) => Math.max(oldest, tier.upload_age_ms), 0);
  const tierColumns = [
    numeric("Local start", (p: PartitionDetail) => p.tier?.local_start),
    numeric("Uploaded up to", (p: PartitionDetail) => p.tier?.uploaded_end),
    numeric("Not uploaded for", (p: PartitionDetail) => p.tier?.upload_age_ms, duration),
  ];
  const actions = topic.data && (
    <>
      <a class="button" href={href("sql", { topic: name })}>
        Query with SQL
      </a>
      <AddPartitions name={name} current={partitions.length} />
      <EmptyTopic name={name} />
      <DeleteTopic name={name} />
      <Produce topic={name} />
    </>
  );
  return (
    <Page title={displayName(name)} parent={["topics", "Topics"]} actions={actions}>
      <Loaded from={topic}>
        {({ blocked }) => (
          <>
            <Stats
              items={{
                Records: recordCount(sum(partitions.map(records)), topic.data),
                Size: bytes(sum(partitions.map((p) => p.bytes))),
                Rate: rate(rateOf("topic")),
                Partitions: count(partitions.length),
                Replicas: count(partitions[0]?.replicas.length),
                ...(tiers.length > 0 && {
                  "Oldest record not uploaded": uploadAge ? duration(uploadAge) : "none",
                }),
              }}
            />
            {tiers.some((tier) => tier.is_late) && (
              <Notice tone="warn">
                Uploads to the bucket are late, so the disks keep these records. The leader's log
                names any error.
              </Notice>
            )}
            {isStalled && (
              <Notice tone="warn">
                An <a href={href("transactions")}>open transaction</a> hides{" "}
                {plural(blocked, "record")} from searches and from consumers with{" "}
                <code>read_committed</code>.
              </Notice>
            )}
            <Tabs
              tabs={{
                Records: (
                  <Records
                    topic={name}
                    onlinePartitions={partitions.filter((p) => p.leader !== null).length}
                  />
                ),
                Partitions: (
                  <Table<PartitionDetail>
                    label="Partitions"
                    rows={partitions}
                    columns={[
                      ...partitionColumns,
                      numeric("Start offset", (p) => p.offsets?.start),
                      numeric("High watermark", (p) => p.offsets?.end),
                      numeric("Records", records, (n) => recordCount(n, topic.data)),
                      numeric("Size", (p) => p.bytes, bytes),
                      ...(tiers.length > 0 ? tierColumns : []),
                    ]}
                  />
                ),
                Consumers: (
                  <>
                    <GroupTable topic={name} />
                    <QueueTable topic={name} />
                  </>
                ),
                Configs: <Configs kind="topic" name={name} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}
