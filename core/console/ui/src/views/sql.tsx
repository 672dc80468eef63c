// The SQL editor. A link fills it in, but never runs it.
import { useLayoutEffect, useState } from "preact/hooks";
import { Code, Highlighted } from "../components/code";
import { Action, Select, type Step } from "../components/forms";
import { Empty, Failure, Loaded, Notice, Page } from "../components/layout";
import { call } from "../lib/api";
import { useApi, useStream } from "../lib/hooks";
import { href, navigate, route, setParams } from "../lib/router";
import { selectAll } from "../lib/sql";
import type { SqlColumn, SqlResult } from "../lib/types";
import { Result } from "./sql-result";
import { isInternal } from "./topics";

interface Relation {
  name: string;
  topic: string | null;
  kind: string;
  columns: SqlColumn[];
}

export async function applyScript(sql: string): Promise<string> {
  return (await call<{ messages: string[] }>("sql/apply", { sql })).messages.join("\n");
}

export function confirmScript(sql: string): Step {
  const danger = /\b(drop|terminate|replace)\b/i.test(sql);
  const children = (
    <>
      <p>The cluster will execute these statements, and keep their queries running.</p>
      <Code text={sql} language="sql" />
      {danger && (
        <Notice tone="warn">
          DROP, TERMINATE and REPLACE can delete state and records permanently.
        </Notice>
      )}
    </>
  );
  return { submit: "Apply", danger, children, run: () => applyScript(sql) };
}

export function Sql() {
  const { sql, topic } = route().params;
  const [text, setText] = useState(sessionStorage.getItem("sql") ?? "");
  const [selection, setSelection] = useState("");
  const [executed, setExecuted] = useState("");
  const catalog = useApi<{ relations: Relation[] }>("sql/catalog", {}, 30_000);
  const query = useStream<SqlResult>("sql/run");
  const edit = (value: string) => {
    setText(value);
    setSelection("");
    sessionStorage.setItem("sql", value);
  };
  useLayoutEffect(() => {
    if (sql && sql !== text) edit(sql);
  }, [sql]);
  useLayoutEffect(() => {
    if (!topic || !catalog.data) return;
    const stored = catalog.data.relations.find((relation) => relation.topic === topic);
    setParams({ topic: null, sql: selectAll(stored?.name ?? topic) });
  }, [topic, !catalog.data]);

  const script = selection.trim() || text;
  const run = () => {
    setParams({ sql: text });
    setExecuted(script);
    query.start({ sql: script });
  };
  const select = ({ currentTarget: area }: { currentTarget: HTMLTextAreaElement }) =>
    setSelection(area.value.slice(area.selectionStart, area.selectionEnd));
  return (
    <Page title="SQL">
      <div class="workbench">
        <div class="stack tight">
          <div class="card editor">
            <div>
              <pre aria-hidden="true">
                <Highlighted text={`${text}\n`} language="sql" />
              </pre>
              <textarea
                aria-label="SQL"
                spellcheck={false}
                autocapitalize="off"
                value={text}
                placeholder="SELECT item, count(*) FROM orders GROUP BY item EMIT CHANGES"
                onInput={(event) => edit(event.currentTarget.value)}
                onSelect={select}
                onKeyUp={select}
                onBlur={select}
                onKeyDown={(event) => {
                  if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
                  event.preventDefault();
                  run();
                }}
              />
            </div>
          </div>
          <div class="toolbar">
            <button type="button" class="primary" disabled={!script.trim()} onClick={run}>
              {selection.trim() ? "Run selection" : "Run"}
            </button>
            {query.phase === "running" && (
              <button type="button" onClick={query.stop}>
                Stop
              </button>
            )}
            <span class="muted">Ctrl+Enter</span>
            <div class="actions">
              {script.trim() && <Action label="Apply to cluster" {...confirmScript(script)} />}
            </div>
          </div>
        </div>
        <aside class="card catalog stack tight" aria-label="Catalog">
          <TopicPicker />
          <Loaded from={catalog}>{({ relations }) => <Relations relations={relations} />}</Loaded>
        </aside>
      </div>
      <Failure error={query.error} />
      {query.phase === "idle" ? (
        <Empty title="Run a query to see its result">
          A SELECT reads what the topics hold now. With <code>EMIT CHANGES</code>, the result stays
          live.
        </Empty>
      ) : (
        <Result key={executed} query={query} sql={executed} />
      )}
    </Page>
  );
}

function TopicPicker() {
  const topics = useApi<{ topics: { name: string }[] }>("topics", {}, 30_000).data?.topics ?? [];
  const names = topics.map(({ name }) => name).filter((name) => !isInternal(name));
  return (
    <Select
      label="Start from a topic"
      value=""
      options={[["", "Choose…"], ...names.sort()]}
      onChange={(topic) => navigate(href("sql", { topic }))}
    />
  );
}

function Relations({ relations }: { relations: Relation[] }) {
  if (!relations.length) return <p class="muted">The cluster stores no streams or tables.</p>;
  return (
    <div>
      {relations
        .toSorted((a, b) => a.name.localeCompare(b.name))
        .map(({ name, kind, columns }) => (
          <details key={name}>
            <summary>
              {name} <span class="muted">{kind}</span>
            </summary>
            <ul class="mono">
              {columns.map((column) => (
                <li>
                  {column.name} <span class="muted">{column.type}</span>
                </li>
              ))}
            </ul>
          </details>
        ))}
    </div>
  );
}
