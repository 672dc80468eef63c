// Consumer groups: lag, members, offset resets and deletion.
import { useMemo, useState } from "preact/hooks";
import { Chart } from "../components/chart";
import {
  Action,
  DestructiveAction,
  PositionField,
  position,
  Select,
  type Step,
  type Values,
} from "../components/forms";
import { Links, linked, Members, State, stateColumn } from "../components/kafka";
import {
  Badge,
  Empty,
  Loaded,
  Notice,
  Page,
  Section,
  Stats,
  Tabs,
  Warnings,
} from "../components/layout";
import { numeric, Table } from "../components/table";
import { call } from "../lib/api";
import { count, duration, plural } from "../lib/format";
import { useApi } from "../lib/hooks";
import { type Lag, lagHistory, recordLag } from "../lib/lag-history";
import { displayName } from "../lib/query-names";
import { href, navigate } from "../lib/router";
import type { Member } from "../lib/types";

const PROBLEMS = {
  no_offset: [
    "No offset",
    "A partition has records but no committed offset. The consumer may be stuck at the first one.",
  ],
  beyond_end: [
    "Offset beyond the end",
    "A committed offset is beyond the end of its log, so the consumer may skip or repeat records.",
  ],
  before_start: [
    "Unread records deleted",
    "Records were deleted before the group consumed them. The lag counts the remaining ones.",
  ],
  unavailable: [
    "Partition unavailable",
    "A partition is offline or deleted, or you may not describe it.",
  ],
};
type Problem = keyof typeof PROBLEMS;

interface Summary extends Lag {
  known_lag: number;
  problems: Problem[];
  state: string;
  type?: string;
  topics: string[];
}

interface PartitionLag extends Omit<Lag, "name"> {
  topic: string;
  partition: number;
  offset: number | null;
  end: number | null;
  problem: Problem | null;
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

const problemBadge = (problem: Problem) => <Badge tone="warn">{PROBLEMS[problem][0]}</Badge>;

function totalLag({ lag, known_lag }: Pick<Summary, "lag" | "known_lag">) {
  if (lag !== null) return count(lag);
  return known_lag ? `at least ${count(known_lag)}` : "Unknown";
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
            {
              ...stateColumn,
              cell: (g) => (
                <div class="list">
                  <State state={g.state} />
                  {g.problems.map(problemBadge)}
                </div>
              ),
            },
            { title: "Protocol", value: (g) => g.type || null },
            {
              title: "Topics",
              value: (g) => g.topics.join(),
              cell: (g) => <Links to={g.topics} />,
            },
            { ...numeric("Total lag", (g: Summary) => g.lag ?? Infinity), cell: totalLag },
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
      title={displayName(name)}
      parent={["groups", "Consumer groups"]}
      actions={
        group.data && (
          <>
            {group.data.topics.length > 0 && <Reset {...group.data} />}
            <DeleteGroup name={name} />
          </>
        )
      }
    >
      <Loaded from={group}>
        {({ state, members, lag, known_lag, lag_ms, problems, partitions }) => (
          <>
            {problems.map((problem) => (
              <Notice tone="warn">{PROBLEMS[problem][1]}</Notice>
            ))}
            <Stats
              items={{
                State: <State state={state} />,
                Members: members.length,
                Lag: totalLag({ lag, known_lag }),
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
                      {
                        ...numeric("Lag", (p: PartitionLag) => p.lag),
                        cell: (p) => (
                          <>
                            {p.problem && problemBadge(p.problem)} {count(p.lag)}
                          </>
                        ),
                      },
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

function DeleteGroup({ name }: { name: string }) {
  const remove = async () => {
    await call("group/delete", { name });
    navigate(href("groups"));
    return `Deleted ${name}`;
  };
  return (
    <DestructiveAction verb="Delete" kind="group" name={name} run={remove}>
      This permanently deletes the group's offsets. A consumer that joins it later starts at its{" "}
      <code>auto.offset.reset</code>.
    </DestructiveAction>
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
