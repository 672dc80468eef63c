// The record browser. The search, its page and the open record are all in the URL.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Highlighted } from "../components/code";
import {
  Checkbox,
  Field,
  formValues,
  optionalNumber,
  PositionField,
  position,
  Select,
  type Values,
} from "../components/forms";
import { Badge, Empty, Failure, Warnings } from "../components/layout";
import { Table } from "../components/table";
import { count, duration, plural, time } from "../lib/format";
import { type Streamed, useStream } from "../lib/hooks";
import { hrefWith, navigate, route, setParams } from "../lib/router";
import type { KafkaRecord, Payload } from "../lib/types";
import { FormatSelect, RecordDetail } from "./record";

/** The unread offsets, by partition. */
type Cursor = Record<string, { start: number; end: number }>;

interface Results {
  records: KafkaRecord[];
  scanned: number;
  total: number;
  matched: number;
  cursor?: Cursor | null;
}

const RECONNECT_MS = 3000;

const encodeCursor = (cursor: Cursor) =>
  Object.entries(cursor)
    .map(([id, { start, end }]) => `${id}.${start}.${end}`)
    .join("_");

function decodeCursor(text: string): Cursor {
  const ranges = text.split("_").map((range) => range.split(".").map(Number));
  return Object.fromEntries(ranges.map(([id, start, end]) => [id, { start, end }]));
}

/** `scope` is a condition that applies in addition to the user's. */
export function Records({ topic, scope }: { topic: string; scope?: string }) {
  const {
    from = "latest",
    at,
    partition,
    key,
    filter,
    format,
    uncommitted,
    cursor,
    record,
  } = route().params;
  const live = from === "live";
  const args = {
    topic,
    live,
    key,
    format,
    from: live ? "latest" : position(from, at),
    partition: optionalNumber(partition),
    filter: scope && filter ? `(${filter}) AND ${scope}` : (filter ?? scope),
    uncommitted: !!uncommitted,
    cursor: cursor ? decodeCursor(cursor) : undefined,
  };
  const search = useStream<Results>("records");
  const restart = () => search.start(args);
  useLayoutEffect(() => {
    restart();
    addEventListener("refresh", restart);
    return () => removeEventListener("refresh", restart);
  }, [JSON.stringify(args)]);
  useLayoutEffect(() => {
    if (!live || !search.error || ![0, 503].includes(search.error.status)) return;
    const timer = setTimeout(restart, RECONNECT_MS);
    return () => clearTimeout(timer);
  }, [search.error]);

  const next = search.data?.cursor;
  const isNarrowed = filter || key || at || partition || cursor;
  return (
    <>
      <SearchForm onRepeat={restart} />
      <Failure error={search.error} />
      <Warnings of={[{ data: search.data }]} />
      <div class="toolbar">
        <Progress search={search} live={live} />
        {search.phase === "running" && (
          <button type="button" onClick={search.stop}>
            Stop
          </button>
        )}
        <div class="actions">
          <Checkbox
            label="Include uncommitted"
            checked={!!uncommitted}
            onChange={(on) => setParams({ uncommitted: on ? 1 : null, cursor: null })}
          />
          {cursor && (
            <a class="button" href={hrefWith({ cursor: null })}>
              First page
            </a>
          )}
          {next && (
            <a class="button" href={hrefWith({ cursor: encodeCursor(next) })}>
              {from === "latest" ? "Older" : "Newer"}
            </a>
          )}
        </div>
      </div>
      <Table
        label="Records"
        rows={search.data?.records ?? []}
        empty={
          search.phase === "done" &&
          (isNarrowed ? (
            <Empty title="No matching records">Try another filter, key or starting point.</Empty>
          ) : (
            <Empty title="No records">Choose “Live” to see new ones as they arrive.</Empty>
          ))
        }
        columns={[
          {
            title: "Time (UTC)",
            cell: (r) => time(r.timestamp < 0 ? null : r.timestamp),
            class: "narrow mono",
          },
          { title: "Partition", cell: (r) => r.partition, class: "narrow number" },
          {
            title: "Offset",
            cell: (r) => (
              <a class="row-link" href={hrefWith({ record: `${r.partition}.${r.offset}` })}>
                {r.offset}
              </a>
            ),
            class: "narrow number",
          },
          {
            title: "Key",
            cell: (r) => <Preview payload={r.key} missing="null" />,
            class: "mono key",
          },
          {
            title: "Value",
            cell: (r) => <Preview payload={r.value} missing="tombstone" />,
            class: "mono fill",
          },
        ]}
      />
      {record && <RecordDetail key={record} topic={topic} id={record} />}
    </>
  );
}

function SearchForm({ onRepeat }: { onRepeat: () => void }) {
  const { from = "latest", at, partition, key, filter, format } = route().params;
  const [kind, setKind] = useState(from);
  const form = useRef<HTMLFormElement>(null);
  // Follows the browser's history.
  useLayoutEffect(() => {
    setKind(from);
    for (const input of form.current?.querySelectorAll("input") ?? [])
      input.value = input.defaultValue;
  }, [from, at, partition, key, filter]);
  const submit = (changes = {}) => {
    const values: Values = {
      at: "",
      cursor: "",
      ...(form.current && formValues(form.current)),
      ...changes,
    };
    const to = hrefWith({ ...values, from: values.from === "latest" ? null : values.from });
    if (to === hrefWith({})) onRepeat();
    else navigate(to);
  };
  const choose = (value: string) => {
    setKind(value);
    if (value !== "offset" && value !== "time") submit({ at: null });
  };
  return (
    <form
      ref={form}
      class="toolbar fields"
      onSubmit={(event) => {
        event.preventDefault();
        submit();
      }}
    >
      <Select
        label="From"
        name="from"
        value={kind}
        onChange={choose}
        options={[
          ["latest", "Newest"],
          ["earliest", "Oldest"],
          ["offset", "Offset"],
          ["time", "Time"],
          ["live", "Live"],
        ]}
      />
      <PositionField kind={kind} initial={kind === from ? at : undefined} />
      <Field
        label="Partition"
        name="partition"
        type="number"
        min={0}
        initial={partition ?? ""}
        placeholder="All"
        class="short"
      />
      <Field label="Key" name="key" initial={key ?? ""} placeholder="Any" class="short" />
      <Field
        label="SQL filter"
        name="filter"
        type="search"
        initial={filter ?? ""}
        placeholder="price > 100 AND _value LIKE '%error%'"
        class="grow"
      />
      <FormatSelect value={format} onChange={(value) => setParams({ format: value })} />
      <button type="submit" class="primary">
        Search
      </button>
    </form>
  );
}

function Progress({ search, live }: { search: Streamed<Results>; live: boolean }) {
  const { phase, data, elapsedMs } = search;
  const scanned = `scanned ${count(data?.scanned ?? 0)} of ${count(data?.total)} offsets`;
  let outcome = "";
  if (phase === "done")
    outcome = `${plural(data?.records.length ?? 0, "record")} · ${scanned} in ${duration(elapsedMs)}`;
  if (phase === "stopped" && !search.error)
    outcome = live || !data ? "Stopped" : `Stopped · ${scanned}`;
  return (
    <div class="row muted">
      {phase === "running" &&
        (live ? (
          <>
            <Badge tone="good">Live</Badge>
            {plural(data?.matched ?? 0, "record")} received
          </>
        ) : (
          <>
            <progress
              aria-label="Search progress"
              max={data?.total || 1}
              value={data?.scanned ?? 0}
            />
            Searching{data && ` · ${scanned}`}
          </>
        ))}
      <span role="status">{outcome}</span>
    </div>
  );
}

function Preview({ payload, missing }: { payload: Payload | null; missing: string }) {
  if (!payload?.bytes) return <i class="muted">{payload ? "empty" : missing}</i>;
  return (
    <>
      {payload.format === "hex" && <span class="muted">0x</span>}
      <Highlighted text={payload.text} language={payload.format} />
      {payload.truncated && "…"}
    </>
  );
}
