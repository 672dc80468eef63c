// A query's result as a table or a chart, and its downloads.
import { Chart, COLORS, type Series } from "../components/chart";
import { Code } from "../components/code";
import { DownloadButtons, useDownload } from "../components/download";
import { Select } from "../components/forms";
import { Badge, Empty, Failure, Notice, Warnings } from "../components/layout";
import { type Column, Table } from "../components/table";
import { duration, plural } from "../lib/format";
import type { Streamed } from "../lib/hooks";
import { route, setParams } from "../lib/router";
import { cellText, epochMs, isNumeric, isTime, type Script } from "../lib/sql";
import type { SqlColumn, SqlResult, SqlRow } from "../lib/types";

export const STOPPED = "The script was stopped. What it had changed until then stays in effect.";

/** What the changes of a script have done. An error lists that itself. */
export function Applied({ query: { data, phase, error } }: { query: Streamed<SqlResult> }) {
  if (error && error.status !== 0 && error.status !== 410) return null;
  return (
    <>
      {!!data?.applied.length && <Notice tone="good">{data.applied.join("\n")}</Notice>}
      {phase === "stopped" && (data?.mode ?? "finite") === "finite" && (
        <Notice tone="warn">{STOPPED} </Notice>
      )}
    </>
  );
}

/** A download runs `script` again, so the result of a change has none. */
export function Result({ query, script }: { query: Streamed<SqlResult>; script?: Script }) {
  const { data, phase } = query;
  const download = useDownload("sql/download", "result", (format) => ({ ...script, format }));
  if (!data?.columns.length) {
    if (phase === "running")
      return (
        <div class="card loading" role="status">
          Running…
        </div>
      );
    return (
      <>
        <Warnings of={[{ data }]} />
        {data?.message && <Code text={data.message} />}
      </>
    );
  }
  const isChart = route().params.show === "chart";
  return (
    <>
      <div class="toolbar">
        <div class="segments">
          <button type="button" aria-pressed={!isChart} onClick={() => setParams({ show: null })}>
            Table
          </button>
          <button type="button" aria-pressed={isChart} onClick={() => setParams({ show: "chart" })}>
            Chart
          </button>
        </div>
        {phase === "running" && (
          <Badge tone="good">{data.mode === "finite" ? "Running" : "Live"}</Badge>
        )}
        {phase === "stopped" && <Badge>Stopped</Badge>}
        <span class="muted" role="status" aria-busy={phase === "running"}>
          {plural(data.rows.length, "row")}
          {phase === "done" && ` in ${duration(query.elapsedMs)}`}
        </span>
        <div class="actions">
          {script && (
            <DownloadButtons
              label="Download"
              formats={["csv", "semicolons", "jsonl", "parquet"]}
              download={download}
            />
          )}
        </div>
      </div>
      <Failure error={download.error} />
      <Warnings of={[{ data }, { data: download.data }]} />
      {data.message && <Notice tone="warn">{data.message}</Notice>}
      {data.truncated && (
        <Notice tone="plain">
          Only the {data.mode === "stream" ? "latest" : "first"} rows are shown.
          {script && " A download has all of them."}
        </Notice>
      )}
      {isChart && data.rows.length ? (
        <ResultChart {...data} />
      ) : (
        <Table
          label="Result"
          rows={data.rows}
          columns={data.columns.map(tableColumn)}
          empty={<Empty title={phase === "running" ? "Waiting for rows" : "No rows"} />}
        />
      )}
    </>
  );
}

function tableColumn(column: SqlColumn, index: number): Column<SqlRow> {
  const isNumber = column.type === "timestamp" || isNumeric(column);
  return {
    title: column.name,
    class: isNumeric(column) ? "number" : "text",
    value: ({ [index]: cell }) => (cell && isNumber ? Number(cell) : cell),
    cell: ({ [index]: cell }) => (cell && cellText(column, cell)) ?? <i class="muted">null</i>,
  };
}

function ResultChart({ columns, rows }: SqlResult) {
  const { params } = route();
  const named = (name?: string) => columns.find((column) => column.name === name);
  const x = named(params.x) ?? columns.find(isTime) ?? columns[0];
  const numbers = columns.filter(isNumeric);
  const y =
    numbers.find((c) => c.name === params.y) ?? numbers.findLast((c) => c !== x) ?? numbers[0];
  if (!x || !y) return <Empty title="Nothing to plot">A chart needs a numeric column.</Empty>;
  const split = params.by ? named(params.by) : columns.find((c) => c !== x && c.type === "string");
  const { notes, ...plot } = pivot(rows, columns, x, y, split);
  const names = columns.map((column) => column.name);
  return (
    <>
      <Chart label={`${y.name} by ${x.name}`} height={300} {...plot} />
      <div class="toolbar fields">
        <Select
          label="X axis"
          options={names}
          value={x.name}
          onChange={(name) => setParams({ x: name })}
        />
        <Select
          label="Y axis"
          options={numbers.map((c) => c.name)}
          value={y.name}
          onChange={(name) => setParams({ y: name })}
        />
        <Select
          label="Series"
          options={[["-", "One"], ...names]}
          value={split?.name ?? "-"}
          onChange={(name) => setParams({ by: name })}
        />
        <span class="actions muted">{notes}</span>
      </div>
    </>
  );
}

type Key = string | null;

/** Quotes tell the text "null" from a missing value. */
const keyLabel = (key: Key) => (key === "null" ? '"null"' : (key ?? "null"));

/** Makes one series for each value of `split`, over the distinct values of `x`. */
function pivot(
  rows: SqlRow[],
  columns: SqlColumn[],
  x: SqlColumn,
  y: SqlColumn,
  split?: SqlColumn,
) {
  const cell = (row: SqlRow, column: SqlColumn) => row[columns.indexOf(column)] ?? null;
  const isLine = isTime(x) || isNumeric(x);
  const position = (key: Key) => (key === null ? NaN : isTime(x) ? epochMs(x, key) : Number(key));
  let keys = [...new Set(rows.map((row) => cell(row, x)))];
  if (isLine)
    keys = keys
      .filter((key) => Number.isFinite(position(key)))
      .sort((a, b) => position(a) - position(b));
  const groups = new Map<Key, Map<Key, number>>();
  const notes = new Set<string>();
  for (const row of rows) {
    const [group, key] = [split ? cell(row, split) : y.name, cell(row, x)];
    const value = Number(cell(row, y) ?? NaN);
    if (!Number.isFinite(value)) continue;
    const points = groups.get(group) ?? new Map<Key, number>();
    if (points.has(key)) notes.add("Rows with the same X are summed.");
    groups.set(group, points.set(key, (points.get(key) ?? 0) + value));
  }
  if (groups.size > COLORS.length) notes.add(`Showing ${COLORS.length} of ${groups.size} series.`);
  const series = [...groups.keys()]
    .sort()
    .slice(0, COLORS.length)
    .map(
      (group): Series => ({
        label: keyLabel(group),
        values: keys.map((key) => groups.get(group)?.get(key) ?? null),
      }),
    );
  return {
    x: keys.map((key, index) => (isLine ? position(key) : index)),
    categories: isLine ? undefined : keys.map(keyLabel),
    isTime: isTime(x),
    series,
    notes: [...notes].join(" "),
  };
}
