// Links, states and tables of Kafka's resources that several views show.
import { capitalize, UNKNOWN } from "../lib/format";
import { displayName } from "../lib/query-names";
import { href } from "../lib/router";
import type { Consumer, Member, Partition } from "../lib/types";
import { Badge, Empty, type Tone } from "./layout";
import { type Column, numeric, Table } from "./table";

const LINKS_MAX = 3;

export function linked<T>(title: string, view: string, name: (row: T) => string): Column<T> {
  return {
    title,
    // The filter finds both names.
    value: (row) => `${displayName(name(row))}\n${name(row)}`,
    cell: (row) => <a href={href(view, { name: name(row) })}>{displayName(name(row)) || '""'}</a>,
  };
}

/** Links to topics, which are given by name, or to consumers. */
export function Links({ to }: { to: (string | Consumer)[] }) {
  const links = to.map((target) =>
    typeof target === "string" ? (
      <a href={href("topic", { name: target })}>{displayName(target)}</a>
    ) : (
      <a href={href(target.queue ? "queue" : "group", { name: target.name })}>
        {displayName(target.name)}
      </a>
    ),
  );
  const more = links.splice(LINKS_MAX);
  return (
    <div class="list">
      {links.length ? links : UNKNOWN}
      {more.length > 0 && (
        <details>
          <summary>{more.length} more</summary>
          <div class="list">{more}</div>
        </details>
      )}
    </div>
  );
}

export function State({ state }: { state: string }) {
  let tone: Tone = "warn";
  if (/^(stable|running)$/i.test(state)) tone = "good";
  if (/^(empty|paused|stopped|)$/i.test(state)) tone = "plain";
  if (/^(failed|parked|dead)$/i.test(state)) tone = "bad";
  return <Badge tone={tone}>{capitalize(state || "unknown")}</Badge>;
}

export const stateColumn: Column<{ state: string }> = {
  title: "State",
  value: (row) => row.state,
  cell: (row) => <State state={row.state} />,
};

export const partitionColumns: Column<Partition>[] = [
  { title: "Partition", value: (p) => p.id },
  {
    title: "Leader",
    value: (p) => p.leader,
    cell: (p) => p.leader ?? <Badge tone="bad">Offline</Badge>,
  },
  {
    title: "Replicas",
    cell: (p) => (
      <div class="list">
        {p.replicas.map((id) =>
          p.isr.includes(id) ? <Badge>{id}</Badge> : <Badge tone="warn">{id} (not in ISR)</Badge>,
        )}
      </div>
    ),
  },
  numeric("ISR size", (p) => p.isr.length),
];

export function Members({ members }: { members: Member[] }) {
  return (
    <Table
      label="Members"
      rows={members}
      empty={<Empty title="No members">No consumer is connected to this group.</Empty>}
      columns={[
        { title: "Client", value: (m) => m.client },
        { title: "Host", value: (m) => m.host },
        { title: "Member ID", value: (m) => m.id, class: "mono" },
        { title: "Assignment", value: (m) => m.assignment.join(", ") },
      ]}
    />
  );
}
