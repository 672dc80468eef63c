// Continuous queries: those that the cluster stores, and streams applications.
import { Code } from "../components/code";
import { Action, Field } from "../components/forms";
import { Graph, type GraphNode } from "../components/graph";
import { Links, State, stateColumn } from "../components/kafka";
import { Empty, Loaded, Notice, Page, Section, Stats } from "../components/layout";
import { numeric, Table } from "../components/table";
import { call, own } from "../lib/api";
import { count, type Maybe, rate, time, UNKNOWN } from "../lib/format";
import { type Counter, useApi, useRates } from "../lib/hooks";
import { href } from "../lib/router";
import { confirmScript } from "./sql-apply";

interface Definition {
  name: string;
  state: string;
  reads?: string[];
  writes?: string[];
  group?: string;
  /** Only a stored query has a statement, and only an application a topology. */
  statement?: string;
  topology?: string;
  /** Those of a pipeline. */
  statements?: { name: string; reads: string[]; writes: string[] }[];
  destination?: string;
  owner?: string;
  node?: number | null;
  restarts?: number;
  dropped?: number;
  error?: string | null;
}

interface Progress {
  groups: Record<string, Counter & { lag: number | null; watermark: number | null }>;
  topics: Record<string, Counter>;
}

interface QueryInfo extends Definition {
  link: string;
  rate?: number;
  lag?: Maybe<number>;
  watermark?: Maybe<number>;
}

const topicsOf = (queries: Definition[]) => [
  ...new Set(queries.flatMap(({ reads = [], writes = [] }) => [...reads, ...writes])),
];

function useQueries() {
  const stored = useApi<{ queries: Definition[] }>("queries");
  const applications = useApi<{ queries: Definition[] }>("queries/applications", {}, 15_000);
  const all = [stored, applications].flatMap(({ data }) => data?.queries ?? []);
  const graph = { groups: all.flatMap((query) => query.group ?? []), topics: topicsOf(all) };
  const progress = useApi<Progress>("queries/progress", all.length ? graph : null);
  const groupRate = useRates(progress.data?.groups);
  const queries = all.map(
    (query): QueryInfo => ({
      ...query,
      ...own(progress.data?.groups, query.group ?? ""),
      rate: groupRate(query.group ?? ""),
      link: href(query.statement ? "query" : "application", { name: query.name }),
    }),
  );
  return { queries, stored, applications, progress, topicRate: useRates(progress.data?.topics) };
}

export function Queries() {
  const { queries, stored, applications, progress, topicRate } = useQueries();
  const example =
    "CREATE MATERIALIZED VIEW totals AS SELECT item, sum(n) AS n FROM orders GROUP BY item";
  const create = (
    <Action
      label="Create query"
      submit="Review"
      primary
      run={async ({ sql = "" }) => confirmScript({ sql })}
    >
      <Field label="Statements" name="sql" rows={8} placeholder={example} required />
    </Action>
  );
  return (
    <Page title="Continuous queries" actions={create}>
      <Loaded from={stored} also={[applications, progress]}>
        {() => (
          <>
            {queries.length > 0 && <Flow queries={queries} topicRate={topicRate} />}
            <Table<QueryInfo>
              label="Queries"
              rows={queries}
              empty={
                applications.data && (
                  <Empty title="No continuous queries">
                    Streams applications appear here, and so do stored queries such as{" "}
                    <code>{example}</code>
                  </Empty>
                )
              }
              columns={[
                {
                  title: "Query",
                  value: (q) => q.name,
                  cell: (q) => <a href={q.link}>{q.name}</a>,
                },
                stateColumn,
                { title: "Reads", cell: (q) => <Links to={q.reads ?? []} /> },
                { title: "Writes", cell: (q) => q.destination ?? <Links to={q.writes ?? []} /> },
                numeric("Input rate", (q) => q.rate, rate),
                numeric("Lag", (q) => q.lag),
                numeric("Watermark (UTC)", (q) => q.watermark, time),
                numeric("Dropped", (q) => q.dropped),
              ]}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** The graph has a node for each statement of a pipeline, and one for any other query. */
function stepsOf(query: QueryInfo): (QueryInfo & { id: string })[] {
  const statements = query.statements?.map((statement) => ({
    ...query,
    ...statement,
    id: `${query.link} ${statement.name}`,
    name: `${query.name}: ${statement.name}`,
  }));
  return statements ?? [{ ...query, id: query.link }];
}

function Flow({
  queries,
  topicRate,
}: {
  queries: QueryInfo[];
  topicRate: (topic: string) => Maybe<number>;
}) {
  const steps = queries.flatMap(stepsOf);
  const topics = topicsOf(steps).map(
    (name): GraphNode => ({
      id: name,
      inputs: steps.filter((step) => step.writes?.includes(name)).map((step) => step.id),
      content: (
        <a class="node topic" href={href("topic", { name })} title={name}>
          <strong>{name}</strong>
          <small>Topic · {rate(topicRate(name))}</small>
        </a>
      ),
    }),
  );
  const processors = steps.map(
    (query): GraphNode => ({
      id: query.id,
      inputs: query.reads ?? [],
      content: (
        <a class="node" href={query.link} title={query.name}>
          <strong>{query.name}</strong>
          <small>
            <State state={query.state} /> {query.destination ? "Sink" : rate(query.rate)}
          </small>
          <small>
            {query.destination ??
              (query.watermark != null && `Watermark ${time(query.watermark).slice(0, 16)}`)}
          </small>
        </a>
      ),
    }),
  );
  return <Graph label="Data flow" nodes={[...topics, ...processors]} />;
}

export function Query({ name, view }: { name: string; view: string }) {
  const { queries, stored, applications, progress, topicRate } = useQueries();
  const query = queries.find(({ link }) => link === href(view, { name }));
  const actions = query && (
    <>
      {query.group && (
        <a class="button" href={href("group", { name: query.group })}>
          Lag over time
        </a>
      )}
      {query.statement && <Controls {...query} />}
    </>
  );
  return (
    <Page title={name} parent={["queries", "Continuous queries"]} actions={actions}>
      <Loaded from={view === "query" ? stored : applications} also={[progress]}>
        {() =>
          query ? (
            <>
              {query.error && (
                <Notice tone={query.state === "failed" ? "bad" : "warn"}>{query.error}</Notice>
              )}
              <Stats
                items={{
                  State: <State state={query.state} />,
                  "Input rate": rate(query.rate),
                  Lag: count(query.lag),
                  ...(query.statement && {
                    Dropped: count(query.dropped),
                    Restarts: count(query.restarts),
                    Node: query.node ?? UNKNOWN,
                  }),
                }}
              />
              <Flow queries={[query]} topicRate={topicRate} />
              {query.statement && (
                <Section
                  title="Statement"
                  actions={<span class="muted">Owned by {query.owner}</span>}
                >
                  <Code text={query.statement} language="sql" />
                </Section>
              )}
              {query.topology && (
                <Section title="Topology">
                  <Code text={query.topology} />
                </Section>
              )}
            </>
          ) : (
            <Empty title="No such query">It was dropped, or it belongs to another user.</Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Controls({ name, state }: Definition) {
  const run = (route: string) => async () =>
    (await call<{ message: string }>(route, { name })).message;
  return (
    <>
      {state !== "paused" && (
        <Action label="Pause" title={`Pause ${name}`} submit="Pause" run={run("query/pause")}>
          <p>Its output stops until you resume it. It keeps its state and offsets.</p>
        </Action>
      )}
      {["paused", "failed", "parked"].includes(state) && (
        <Action
          label="Resume"
          title={`Resume ${name}`}
          submit="Resume"
          primary
          run={run("query/resume")}
        >
          <p>It continues at its committed offsets.</p>
        </Action>
      )}
    </>
  );
}
