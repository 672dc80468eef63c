// The SQL editor. A link fills it in, but never runs it.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Highlighted } from "../components/code";
import { Action, Select, toast } from "../components/forms";
import { Empty, Failure, Loaded, Page } from "../components/layout";
import { refresh, useApi, useStream } from "../lib/hooks";
import { href, navigate, route, setParams } from "../lib/router";
import { type Script, selectAll } from "../lib/sql";
import type { SqlColumn, SqlResult } from "../lib/types";
import { confirmScript } from "./sql-apply";
import { Applied, Result, STOPPED } from "./sql-result";
import { isInternal } from "./topics";

interface Relation {
  name: string;
  topic: string | null;
  kind: string;
  columns: SqlColumn[];
}

export function Sql() {
  const { sql, topic } = route().params;
  const [text, setText] = useState(sessionStorage.getItem("sql") ?? "");
  const [selection, setSelection] = useState("");
  const [executed, setExecuted] = useState<{ script: Script; isChange: boolean }>();
  const catalog = useApi<{ relations: Relation[] }>("sql/catalog", {}, 30_000);
  const read = useStream<SqlResult>("sql/run");
  const change = useStream<SqlResult>("sql/execute", { isIdempotent: false });
  const query = executed?.isChange ? change : read;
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

  const script = { sql: selection.trim() || text };
  // Another script would cancel a change halfway, which only Stop should do.
  const isChanging = change.phase === "running" && (change.data?.mode ?? "finite") === "finite";
  const wasChanging = useRef(false);
  wasChanging.current = isChanging;
  useLayoutEffect(() => () => void (wasChanging.current && toast(STOPPED)), []);
  const canStart = !!script.sql.trim() && !isChanging;
  const start = (isChange: boolean) => {
    query.stop();
    setParams({ sql: text });
    setExecuted({ script, isChange });
    return (isChange ? change : read).start(script);
  };
  const run = () => canStart && start(false);
  const apply = async () => {
    start(true).then(refresh);
    return "";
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
            <button type="button" class="primary" disabled={!canStart} onClick={run}>
              {selection.trim() ? "Run selection" : "Run"}
            </button>
            {query.phase === "running" && (
              <button type="button" onClick={query.stop}>
                Stop
              </button>
            )}
            <span class="muted">Ctrl+Enter</span>
            <div class="actions">
              {canStart && <Action label="Apply to cluster" {...confirmScript(script, apply)} />}
            </div>
          </div>
        </div>
        <aside class="card catalog stack tight" aria-label="Catalog">
          <TopicPicker />
          <Loaded from={catalog}>{({ relations }) => <Relations relations={relations} />}</Loaded>
        </aside>
      </div>
      <Failure error={query.error} />
      {executed?.isChange && <Applied query={query} />}
      {!executed ? (
        <Empty title="Run a query to see its result">
          A SELECT reads what the topics hold now. With <code>EMIT CHANGES</code>, the result stays
          live.
        </Empty>
      ) : (
        <Result
          key={executed.script.sql}
          query={query}
          script={executed.isChange ? undefined : executed.script}
        />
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
