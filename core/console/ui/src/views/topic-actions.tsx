// The dialogs that change a topic.
import {
  Action,
  DestructiveAction,
  Field,
  optionalNumber,
  pairs,
  Select,
  type Values,
} from "../components/forms";
import { Notice } from "../components/layout";
import { ApiError, call } from "../lib/api";
import { href, navigate, setParams } from "../lib/router";
import type { KafkaRecord } from "../lib/types";

const HOUR_MS = 3_600_000;
const RETENTIONS: [ms: string, label: string][] = [
  ["", "Broker default (usually 7 days)"],
  [`${HOUR_MS}`, "1 hour"],
  [`${24 * HOUR_MS}`, "1 day"],
  [`${7 * 24 * HOUR_MS}`, "7 days"],
  [`${30 * 24 * HOUR_MS}`, "30 days"],
  [`${365 * 24 * HOUR_MS}`, "1 year"],
  ["-1", "Forever"],
];

export function CreateTopic() {
  const create = async ({ name, partitions, replicas, retention, configs }: Values) => {
    const all = pairs(configs);
    if (retention && all.some(([config]) => config === "retention.ms"))
      throw new ApiError("Retention is set twice: remove retention.ms from the configs.", 400);
    if (retention) all.push(["retention.ms", retention]);
    await call("topic/create", {
      name,
      partitions: optionalNumber(partitions),
      replicas: optionalNumber(replicas),
      configs: all,
    });
    navigate(href("topic", { name }));
    return `Created ${name}`;
  };
  return (
    <Action label="Create topic" submit="Create" primary run={create}>
      <Field label="Name" name="name" required />
      <div class="columns">
        <Field
          label="Partitions"
          name="partitions"
          type="number"
          min={1}
          placeholder="Broker default"
        />
        <Field
          label="Replication factor"
          name="replicas"
          type="number"
          min={1}
          placeholder="Broker default"
        />
      </div>
      <Select label="Retention" name="retention" options={RETENTIONS} />
      <p class="muted">Older records are deleted, even if no consumer has read them.</p>
      <Field
        label="Configs, one per line"
        name="configs"
        rows={3}
        placeholder="cleanup.policy=compact"
      />
    </Action>
  );
}

export function AddPartitions({ name, current }: { name: string; current: number }) {
  const grow = async ({ partitions }: Values) => {
    await call("topic/partitions", { name, partitions: Number(partitions) });
    return `${name} now has ${partitions} partitions`;
  };
  return (
    <Action label="Add partitions" submit="Add" danger run={grow}>
      <Field
        label={`New total (now ${current})`}
        name="partitions"
        type="number"
        min={current + 1}
        required
      />
      <Notice tone="warn">
        This cannot be undone. Keys will map to other partitions, which breaks their order and
        affects joins and aggregates.
      </Notice>
    </Action>
  );
}

export function DeleteTopic({ name }: { name: string }) {
  const remove = async () => {
    await call("topic/delete", { name });
    navigate(href("topics"));
    return `Deleted ${name}`;
  };
  return (
    <DestructiveAction verb="Delete" kind="topic" name={name} run={remove}>
      This permanently deletes the topic and all its records.
    </DestructiveAction>
  );
}

export function EmptyTopic({ name }: { name: string }) {
  const empty = async () => {
    await call("topic/empty", { name });
    return `Emptied ${name}`;
  };
  return (
    <DestructiveAction verb="Empty" kind="topic" name={name} run={empty}>
      This permanently deletes all records, including those that no consumer has read. The topic
      keeps its configs, and its offsets continue.
    </DestructiveAction>
  );
}

const Partitioner = ({ label }: { label: string }) => (
  <Select
    label={label}
    name="partitioner"
    options={[
      ["consistent_random", "CRC-32 (Wellhead, librdkafka)"],
      ["murmur2_random", "Murmur2 (Java)"],
    ]}
  />
);

interface Written {
  partition: number;
  offset: number;
}

export function Resend({ topic, record }: { topic: string; record: KafkaRecord }) {
  const { partition, offset, timestamp, value, visibility } = record;
  const resend = async (target: Values) => {
    const copy = await call<Written>("record/resend", {
      topic,
      partition,
      offset,
      timestamp,
      ...target,
    });
    setParams({ record: null });
    return `Resent to ${target.to}, partition ${copy.partition} at offset ${copy.offset}`;
  };
  return (
    <Action label="Resend" title="Resend this record" submit="Resend record" run={resend}>
      <p>
        The copy has the same key, value and headers, and the current time. In the same topic, it
        goes to the same partition. Every consumer will receive it.
      </p>
      {!value && <Notice tone="warn">This is a tombstone: it deletes its key from tables.</Notice>}
      {visibility !== "committed" && (
        <Notice tone="warn">This record is not known to be committed, but its copy will be.</Notice>
      )}
      <div class="columns">
        <Field label="To topic" name="to" initial={topic} required />
        <Partitioner label="Partitioner, for another topic" />
      </div>
    </Action>
  );
}

export function Produce({ topic }: { topic: string }) {
  const produce = async ({ key, value, headers, partition, partitioner }: Values) => {
    const record = {
      topic,
      key: key || null,
      value: value || null,
      headers: pairs(headers),
      partition: optionalNumber(partition),
      partitioner,
    };
    const run = async () => {
      const written = await call<Written>("record/produce", record);
      return `Produced to partition ${written.partition} at offset ${written.offset}`;
    };
    const children = (
      <p>
        A record without a value is a tombstone. It deletes its key from tables and compacted
        topics.
      </p>
    );
    return value ? run() : { submit: "Produce tombstone", danger: true, children, run };
  };
  return (
    <Action label="Produce record" submit="Produce" primary run={produce}>
      <Field label="Key" name="key" placeholder="None" />
      <Field
        label="Value"
        name="value"
        rows={6}
        placeholder="Text or JSON, sent as UTF-8 without a schema"
      />
      <Field label="Headers, one per line" name="headers" rows={2} placeholder="name=value" />
      <div class="columns">
        <Field label="Partition" name="partition" type="number" min={0} placeholder="By key" />
        <Partitioner label="Partitioner" />
      </div>
    </Action>
  );
}
