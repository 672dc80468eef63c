// A query's result as a table or a chart, and its downloads.
import { Chart, COLORS, type Series } from "../components/chart";
import { Code } from "../components/code";
import { DownloadButtons, useDownload } from "../components/download";
import { Select } from "../components/forms";
import { Badge, Empty, Failure, Notice, Warnings } from "../components/layout";
import { type Column, Table } from "../components/table";
import { duration, plural, time } from "../lib/format";
import type { Streamed } from "../lib/hooks";
import { route, setParams } from "../lib/router";
import { isNumeric } from "../lib/sql";
import type { SqlColumn, SqlResult, SqlRow } from "../lib/types";

export function Result({ query, sql }: { query: Streamed<SqlResult>; sql: string }) {
  const { data, phase } = query;
  const download = useDownload("sql/download", "result", (format) => ({ sql, format }));
  if (!data?.columns.length) {
    if (phase === "running")
      return (
        <div class="card loading" role="status">
          Running…
        </div>
      );
    return data?.message ? <Code text={data.message} /> : null;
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
          <DownloadButtons
            label="Download"
            formats={["csv", "jsonl", "parquet"]}
            download={download}
          />
        </div>
      </div>
      <Failure error={download.error} />
      <Warnings of={[{ data }, { data: download.data }]} />
      {data.message && <Notice tone="warn">{data.message}</Notice>}
      {data.truncated && (
        <Notice tone="plain">
          Only the {data.mode === "stream" ? "latest" : "first"} rows are shown. A download has all
          of them.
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
  const isTime = column.type === "timestamp";
  return {
    title: column.name,
    class: isNumeric(column) ? "number" : "text",
    value: ({ [index]: cell }) => (cell && (isTime || isNumeric(column)) ? Number(cell) : cell),
    cell: ({ [index]: cell }) =>
      (cell && isTime ? time(Number(cell)) : cell) ?? <i class="muted">null</i>,
  };
}

function ResultChart({ columns, rows }: SqlResult) {
  const { params } = route();
  const named = (name?: string) => columns.find((column) => column.name === name);
  const x = named(params.x) ?? columns.find((c) => c.type === "timestamp") ?? columns[0];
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

/** Makes one series for each value of `split`, over the distinct values of `x`. */
function pivot(
  rows: SqlRow[],
  columns: SqlColumn[],
  x: SqlColumn,
  y: SqlColumn,
  split?: SqlColumn,
) {
  const cell = (row: SqlRow, column: SqlColumn) => row[columns.indexOf(column)] ?? "null";
  const isTime = x.type === "timestamp";
  const isLine = isTime || isNumeric(x);
  let keys = [...new Set(rows.map((row) => cell(row, x)))];
  if (isLine)
    keys = keys.filter((key) => Number.isFinite(Number(key))).sort((a, b) => Number(a) - Number(b));
  const groups = new Map<string, Map<string, number>>();
  const notes = new Set<string>();
  for (const row of rows) {
    const [label, key, value] = [
      split ? cell(row, split) : y.name,
      cell(row, x),
      Number(cell(row, y)),
    ];
    if (!Number.isFinite(value)) continue;
    const points = groups.get(label) ?? new Map<string, number>();
    if (points.has(key)) notes.add("Rows with the same X are summed.");
    groups.set(label, points.set(key, (points.get(key) ?? 0) + value));
  }
  if (groups.size > COLORS.length) notes.add(`Showing ${COLORS.length} of ${groups.size} series.`);
  const series = [...groups.keys()]
    .sort()
    .slice(0, COLORS.length)
    .map(
      (label): Series => ({
        label,
        values: keys.map((key) => groups.get(label)?.get(key) ?? null),
      }),
    );
  return {
    x: keys.map((key, index) => (isLine ? Number(key) : index)),
    categories: isLine ? undefined : keys,
    isTime,
    series,
    notes: [...notes].join(" "),
  };
}
