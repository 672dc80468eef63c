// Consumer groups: lag, members and offset resets.
import { useMemo, useState } from "preact/hooks";
import { Chart } from "../components/chart";
import {
  Action,
  PositionField,
  position,
  Select,
  type Step,
  type Values,
} from "../components/forms";
import { Links, linked, Members, State, stateColumn } from "../components/kafka";
import { Empty, Loaded, Page, Section, Stats, Tabs, Warnings } from "../components/layout";
import { numeric, Table } from "../components/table";
import { call } from "../lib/api";
import { count, duration, plural } from "../lib/format";
import { useApi } from "../lib/hooks";
import { type Lag, lagHistory, recordLag } from "../lib/lag-history";
import { href } from "../lib/router";
import type { Member } from "../lib/types";

interface Summary extends Lag {
  state: string;
  type?: string;
  topics: string[];
}

interface PartitionLag extends Omit<Lag, "name"> {
  topic: string;
  partition: number;
  offset: number | null;
  end: number | null;
}

interface Detail extends Summary {
  members: Member[];
  partitions: PartitionLag[];
}

interface Change {
  partition: number;
  from: number | null;
  to: number;
}

export const Groups = () => (
  <Page title="Consumer groups">
    <GroupTable />
  </Page>
);

export function GroupTable({ topic }: { topic?: string }) {
  const list = useApi<{ groups: Summary[] }>("groups");
  useMemo(() => recordLag(list.data?.groups ?? []), [list.data]);
  return (
    <Loaded from={list}>
      {({ groups }) => (
        <Table<Summary>
          label="Groups"
          searchable={!topic}
          rows={groups.filter((g) => !topic || g.topics.includes(topic))}
          empty={
            <Empty title="No consumer groups">
              A group appears when its consumers join or commit offsets, if you may describe it.
            </Empty>
          }
          columns={[
            linked("Group", "group", (g) => g.name),
            stateColumn,
            { title: "Protocol", value: (g) => g.type || null },
            {
              title: "Topics",
              value: (g) => g.topics.join(),
              cell: (g) => <Links to={g.topics} />,
            },
            numeric("Total lag", (g) => g.lag),
            numeric("Time lag", (g) => g.lag_ms, duration),
          ]}
        />
      )}
    </Loaded>
  );
}

export function Group({ name }: { name: string }) {
  const group = useApi<Detail>("group", { name });
  useMemo(() => recordLag(group.data ? [group.data] : []), [group.data]);
  const samples = lagHistory(name);
  const chart = (title: string, label: string, values: (number | null)[]) => (
    <Section title={title}>
      <Chart
        label={title}
        isTime
        x={samples.map(([time]) => time)}
        series={[{ label, values }]}
        height={190}
      />
    </Section>
  );
  const nextRecords = ({ topic, partition, offset }: PartitionLag) =>
    offset === null ? null : (
      <a href={href("topic", { name: topic, partition, from: "offset", at: offset })}>
        {count(offset)}
      </a>
    );
  return (
    <Page
      title={name}
      parent={["groups", "Consumer groups"]}
      actions={!!group.data?.topics.length && <Reset {...group.data} />}
    >
      <Loaded from={group}>
        {({ state, members, lag, lag_ms, partitions }) => (
          <>
            <Stats
              items={{
                State: <State state={state} />,
                Members: members.length,
                Lag: count(lag),
                "Time lag": duration(lag_ms),
              }}
            />
            <div class="columns">
              {chart(
                "Lag in records",
                "Records",
                samples.map(([, records]) => records),
              )}
              {chart(
                "Lag in seconds",
                "Seconds",
                samples.map(([, , ms]) => ms && ms / 1000),
              )}
            </div>
            <Tabs
              tabs={{
                Offsets: (
                  <Table<PartitionLag>
                    label="Offsets"
                    rows={partitions}
                    empty={<Empty title="No committed offsets" />}
                    columns={[
                      linked("Topic", "topic", (p) => p.topic),
                      numeric("Partition", (p) => p.partition),
                      {
                        title: "Committed offset",
                        value: (p) => p.offset,
                        cell: nextRecords,
                        class: "number",
                      },
                      numeric("High watermark", (p) => p.end),
                      numeric("Lag", (p) => p.lag),
                      numeric("Time lag", (p) => p.lag_ms, duration),
                    ]}
                  />
                ),
                Members: <Members members={members} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Reset({ name, topics }: Summary) {
  const effect = ({ from, to }: Change) => {
    if (from === null) return "First commit";
    if (from === to) return "No change";
    return `${to > from ? "Skips" : "Replays"} ${plural(Math.abs(to - from), "record")}`;
  };
  const preview = async ({ topic, to = "", at }: Values): Promise<Step> => {
    const data = await call<{ changes: Change[] }>("group/reset-preview", {
      name,
      topic,
      to: position(to, at),
    });
    return {
      submit: "Reset offsets",
      danger: true,
      children: (
        <>
          <p>
            {name} will continue at these offsets of {topic}.
          </p>
          <Warnings of={[{ data }]} />
          <Table<Change>
            label="Preview"
            rows={data.changes}
            columns={[
              numeric("Partition", (c) => c.partition),
              numeric("Current", (c) => c.from),
              numeric("New", (c) => c.to),
              { title: "Effect", cell: effect },
            ]}
          />
        </>
      ),
      run: async () => {
        await call("group/reset", { name, topic, changes: data.changes });
        return `Reset the offsets of ${name}`;
      },
    };
  };
  return (
    <Action label="Reset offsets" submit="Preview" run={preview}>
      <Select label="Topic" name="topic" options={topics} />
      <ResetTarget />
    </Action>
  );
}

function ResetTarget() {
  const [kind, setKind] = useState("earliest");
  return (
    <>
      <Select
        label="Reset to"
        name="to"
        value={kind}
        onChange={setKind}
        options={[
          ["earliest", "The beginning"],
          ["latest", "The end"],
          ["time", "A time"],
          ["offset", "An offset"],
        ]}
      />
      <PositionField kind={kind} />
    </>
  );
}
