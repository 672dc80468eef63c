// Open transactions, and the records and consumers that each one blocks.
import { Links, linked, State } from "../components/kafka";
import { Empty, Loaded, Notice, Page, Section } from "../components/layout";
import { numeric, Table } from "../components/table";
import { count, duration } from "../lib/format";
import { useApi } from "../lib/hooks";
import { href } from "../lib/router";
import type { Consumer } from "../lib/types";

interface Blocked {
  topic: string;
  partition: number;
  start: number;
  blocked: number;
  consumers: Consumer[];
}

interface Transaction {
  id: string | null;
  state: string | null;
  age_ms: number | null;
  timeout_ms: number | null;
  partitions: Blocked[];
}

export function Transactions() {
  const open = useApi<{ producers: Record<string, Transaction> }>("transactions");
  const age = (transaction: Transaction) => transaction.age_ms ?? Number.MAX_VALUE;
  const oldestFirst = Object.entries(open.data?.producers ?? {}).sort(
    ([, a], [, b]) => age(b) - age(a),
  );
  return (
    <Page title="Open transactions">
      <Loaded from={open}>
        {({ warnings }) =>
          oldestFirst.length ? (
            <>
              <p class="muted">
                Consumers with <code>read_committed</code> cannot read past the first offset of an
                open transaction.
              </p>
              {oldestFirst.map(([producer, transaction]) => (
                <Open key={producer} producer={producer} {...transaction} />
              ))}
            </>
          ) : warnings.length || open.error ? (
            <Empty title="Open transactions are unknown">
              Some partitions or coordinators could not be checked.
            </Empty>
          ) : (
            <Empty title="No open transactions">
              Nothing blocks consumers with <code>read_committed</code> in the topics that you may
              describe.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Open({
  producer,
  id,
  state,
  age_ms,
  timeout_ms,
  partitions,
}: Transaction & { producer: string }) {
  const facts = state && (
    <>
      <span class="muted">
        Producer {producer} · open for {duration(age_ms)} · timeout {duration(timeout_ms)}
      </span>
      <State state={state} />
    </>
  );
  const records = ({ topic, partition, start }: Blocked) => (
    <a href={href("topic", { name: topic, partition, from: "offset", at: start, uncommitted: 1 })}>
      {count(start)}
    </a>
  );
  return (
    <Section title={id ?? `Producer ${producer}`} actions={facts}>
      {!id && (
        <Notice tone="warn">
          No coordinator lists this transaction. It has just ended, you may not describe its ID, or
          it is hanging: see <code>wellhead txn list --topic</code>.
        </Notice>
      )}
      <Table<Blocked>
        label="Blocked partitions"
        rows={partitions}
        empty={<p class="muted">It blocks no partition that you may read.</p>}
        columns={[
          linked("Topic", "topic", (p) => p.topic),
          numeric("Partition", (p) => p.partition),
          { title: "First offset", cell: records, class: "number" },
          numeric("Blocked records", (p) => p.blocked),
          { title: "Consumers of the topic", cell: (p) => <Links to={p.consumers} /> },
        ]}
      />
    </Section>
  );
}
