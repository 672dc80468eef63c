// The dialogs that change a topic.
import { Action, Field, optionalNumber, pairs, Select, type Values } from "../components/forms";
import { Notice } from "../components/layout";
import { ApiError, call } from "../lib/api";
import { href, navigate } from "../lib/router";

export function CreateTopic() {
  const create = async ({ name, partitions, replicas, configs }: Values) => {
    await call("topic/create", {
      name,
      partitions: optionalNumber(partitions),
      replicas: optionalNumber(replicas),
      configs: pairs(configs),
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
  const remove = async ({ confirmation }: Values) => {
    if (confirmation !== name) throw new ApiError("The name does not match.", 400);
    await call("topic/delete", { name });
    navigate(href("topics"));
    return `Deleted ${name}`;
  };
  return (
    <Action label="Delete" title={`Delete ${name}`} submit="Delete topic" danger run={remove}>
      <Notice tone="warn">This permanently deletes the topic and all its records.</Notice>
      <Field label="Type the topic's name to confirm" name="confirmation" required />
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
      const written = await call<{ partition: number; offset: number }>("record/produce", record);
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
        <Select
          label="Partitioner"
          name="partitioner"
          options={[
            ["consistent_random", "CRC-32 (Wellhead, librdkafka)"],
            ["murmur2_random", "Murmur2 (Java)"],
          ]}
        />
      </div>
    </Action>
  );
}
