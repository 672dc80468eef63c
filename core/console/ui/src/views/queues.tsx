// Queues (share groups), their dead letters, and redrive.
import { Action, DestructiveAction, Field, type Step, type Values } from "../components/forms";
import { Links, linked, Members, State, stateColumn } from "../components/kafka";
import { Badge, Empty, Loaded, Page, Stats, Tabs } from "../components/layout";
import { numeric, Table } from "../components/table";
import { ApiError, call } from "../lib/api";
import { count, plural, sum } from "../lib/format";
import { useApi } from "../lib/hooks";
import { href, navigate } from "../lib/router";
import { literal } from "../lib/sql";
import type { Member } from "../lib/types";
import { Configs } from "./configs";
import { Records } from "./records";

const TOTALS = [
  ["Backlog", "lag"],
  ["In flight", "in_flight"],
  ["Delayed", "waiting"],
  ["Dead-lettered", "dead_lettered"],
] as const;

type Count = (typeof TOTALS)[number][1] | "start" | "discarded" | "lost";
type SharePartition = Record<Count, number | null> & { topic: string; partition: number };

interface Summary {
  name: string;
  state: string;
  partitions: SharePartition[];
}

interface Detail extends Summary {
  members: Member[];
  dead_letters_known: boolean;
  dead_letter_topic: string | null;
}

interface Report {
  redriven: number;
  unrecoverable: number;
}

const topicsOf = (queue: Summary) => [...new Set(queue.partitions.map((p) => p.topic))];
const total = ({ partitions }: Summary, of: Count) =>
  partitions.length ? sum(partitions.map((p) => p[of])) : null;

/** Kafka's state `Empty` is about members, not jobs. */
const queueState = (queue: Summary) =>
  queue.state === "Empty" ? (
    <Badge tone={total(queue, "lag") === 0 ? "plain" : "warn"}>No workers</Badge>
  ) : (
    <State state={queue.state} />
  );

export const Queues = () => (
  <Page title="Queues">
    <QueueTable />
  </Page>
);

export function QueueTable({ topic }: { topic?: string }) {
  return (
    <Loaded from={useApi<{ queues: Summary[] }>("queues")}>
      {({ queues }) => (
        <Table<Summary>
          label="Queues"
          searchable={!topic}
          rows={queues.filter((queue) => !topic || topicsOf(queue).includes(topic))}
          empty={
            !topic && (
              <Empty title="No queues">
                A queue is a share group, whose workers acknowledge each record. It appears here if
                you may describe it.
              </Empty>
            )
          }
          columns={[
            linked("Queue", "queue", (queue) => queue.name),
            { ...stateColumn, cell: queueState },
            { title: "Topics", cell: (queue) => <Links to={topicsOf(queue)} /> },
            ...TOTALS.map(([title, of]) => numeric(title, (queue: Summary) => total(queue, of))),
          ]}
        />
      )}
    </Loaded>
  );
}

export function Queue({ name }: { name: string }) {
  const detail = useApi<Detail>("queue", { name });
  return (
    <Page
      title={name}
      parent={["queues", "Queues"]}
      actions={
        detail.data && (
          <>
            {detail.data.dead_letter_topic && <Redrive name={name} />}
            <DeleteQueue name={name} />
          </>
        )
      }
    >
      <Loaded from={detail}>
        {(queue) => (
          <>
            <Stats
              items={{
                State: queueState(queue),
                Workers: queue.members.length,
                ...Object.fromEntries(
                  TOTALS.map(([title, of]) => [title, count(total(queue, of))]),
                ),
              }}
            />
            <Tabs
              tabs={{
                Partitions: (
                  <Table<SharePartition>
                    label="Partitions"
                    rows={queue.partitions}
                    empty={<Empty title="No partition has been read yet" />}
                    columns={[
                      linked("Topic", "topic", (p) => p.topic),
                      numeric("Partition", (p) => p.partition),
                      numeric("Start offset", (p) => p.start),
                      ...TOTALS.map(([title, of]) => numeric(title, (p: SharePartition) => p[of])),
                      numeric("Discarded", (p) => p.discarded),
                      numeric("Lost to retention", (p) => p.lost),
                    ]}
                  />
                ),
                "Dead letters": queue.dead_letter_topic ? (
                  <Records
                    topic={queue.dead_letter_topic}
                    scope={`_headers['__dlq.errors.group'] = ${literal(name)}`}
                  />
                ) : (
                  <Empty
                    title={
                      queue.dead_letters_known
                        ? "No dead-letter topic"
                        : "The dead-letter topic is unknown"
                    }
                  >
                    The group config <code>errors.deadletterqueue.topic.name</code> keeps the
                    records that fail.
                  </Empty>
                ),
                Workers: <Members members={queue.members} />,
                Configs: <Configs kind="group" name={name} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function DeleteQueue({ name }: { name: string }) {
  const remove = async () => {
    await call("group/delete", { name });
    navigate(href("queues"));
    return `Deleted ${name}`;
  };
  return (
    <DestructiveAction verb="Delete" kind="queue" name={name} run={remove}>
      This deletes the share group. Its topics remain, but their retention may then delete
      unfinished jobs.
    </DestructiveAction>
  );
}

function Redrive({ name }: { name: string }) {
  const redrive = (max_records: number, dry_run: boolean) =>
    call<Report>("queue/redrive", { name, max_records, dry_run });
  const skipped = ({ unrecoverable }: Report) =>
    unrecoverable ? ` ${plural(unrecoverable, "record")} can no longer be recovered.` : "";
  const preview = async ({ limit }: Values): Promise<Step> => {
    const plan = await redrive(Number(limit), true);
    if (!plan.redriven)
      throw new ApiError(`There are no new dead letters to redrive.${skipped(plan)}`, 400);
    return {
      submit: `Redrive ${plural(plan.redriven, "record")}`,
      danger: true,
      children: (
        <p>
          The records will be appended to their source topics. Every consumer of those topics will
          receive them again.{skipped(plan)}
        </p>
      ),
      run: async () => {
        const report = await redrive(plan.redriven, false);
        return `Redrove ${plural(report.redriven, "record")}.${skipped(report)}`;
      },
    };
  };
  return (
    <Action label="Redrive dead letters" submit="Preview" run={preview}>
      <p>A redrive continues after the previous one. The dead letters stay in their topic.</p>
      <Field
        label="Maximum number of records"
        name="limit"
        type="number"
        min={1}
        initial="10000"
        required
      />
    </Action>
  );
}
