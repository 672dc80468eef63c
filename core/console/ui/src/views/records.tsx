// The record browser. The search, its page and the open record are all in the URL.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Highlighted } from "../components/code";
import { DownloadButtons, useDownload } from "../components/download";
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
import { type Column, Table } from "../components/table";
import { escapeBidi } from "../lib/bidi";
import { count, duration, plural, time } from "../lib/format";
import { type Streamed, useStream } from "../lib/hooks";
import { hrefWith, navigate, route, setParams } from "../lib/router";
import type { KafkaRecord, Payload } from "../lib/types";
import { FormatSelects, formatsInUrl, guessedType, RecordDetail, Visibility } from "./record";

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

/** Keeps a row on one line. */
const oneLine = (text: string) => text.replace(/\r\n?|\n/g, "↵");

const reasonColumn: Column<KafkaRecord> = {
  title: "Reason",
  cell: ({ reason }) => reason && <span title={reason}>{escapeBidi(oneLine(reason))}</span>,
  class: "key",
};

interface Props {
  topic: string;
  /** A condition that applies in addition to the user's. */
  scope?: string;
  /** A live search restarts when this changes, to follow the partitions that it lacks. */
  onlinePartitions?: number;
}

export function Records({ topic, scope, onlinePartitions }: Props) {
  const {
    from = "latest",
    at,
    partition,
    key,
    filter,
    text,
    uncommitted,
    cursor,
    record,
  } = route().params;
  const live = from === "live";
  const args = {
    topic,
    live,
    key,
    text,
    ...formatsInUrl(),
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
  }, [JSON.stringify(args), live && onlinePartitions]);
  useLayoutEffect(() => {
    if (!live || !search.error || ![0, 410, 503].includes(search.error.status)) return;
    const timer = setTimeout(restart, RECONNECT_MS);
    return () => clearTimeout(timer);
  }, [search.error]);

  const download = useDownload("records/download", topic, (file_format) => ({
    ...args,
    cursor: undefined,
    file_format,
  }));
  const foundNothing =
    search.error?.status === 400 || (search.phase === "done" && !search.data?.records.length);
  const mayBeText = foundNothing && filter && !/[=<>(']/.test(filter);
  const next = search.data?.cursor;
  const isNarrowed = filter || text || key || at || partition || cursor;
  return (
    <>
      <SearchForm onRepeat={restart} />
      <Failure error={search.error ?? download.error} />
      <Warnings of={[{ data: search.data }, { data: download.data }]} />
      {mayBeText && (
        <a href={hrefWith({ filter: null, text: filter, cursor: null })}>
          Search for the text “{filter}” instead
        </a>
      )}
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
          {!live && (
            <DownloadButtons
              label="Export all"
              formats={["csv", "semicolons", "jsonl"]}
              download={download}
            />
          )}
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
            cell: (r) =>
              r.key?.guess ? (
                <>
                  {r.key.guess} <span class="muted">{guessedType(r.key)}</span>
                </>
              ) : (
                <Preview payload={r.key} missing="null" />
              ),
            class: "mono key",
          },
          {
            title: "Value",
            cell: (r) => (
              <>
                <Visibility of={r} />
                {r.visibility !== "committed" && " "}
                <Preview payload={r.value} missing="tombstone" />
              </>
            ),
            class: "mono fill",
          },
          ...(search.data?.records.some((r) => r.reason) ? [reasonColumn] : []),
        ]}
      />
      {record && <RecordDetail key={record} topic={topic} id={record} />}
    </>
  );
}

function SearchForm({ onRepeat }: { onRepeat: () => void }) {
  const { from = "latest", at, partition, key, text, filter } = route().params;
  const [kind, setKind] = useState(from);
  const form = useRef<HTMLFormElement>(null);
  // Follows the browser's history.
  useLayoutEffect(() => {
    setKind(from);
    for (const input of form.current?.querySelectorAll("input") ?? [])
      input.value = input.defaultValue;
  }, [from, at, partition, key, text, filter]);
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
      <Field label="Text" name="text" initial={text ?? ""} placeholder="Anywhere" class="short" />
      <Field
        label="SQL filter"
        name="filter"
        type="search"
        initial={filter ?? ""}
        placeholder="price > 100 AND paid"
        class="grow"
      />
      <FormatSelects
        names={["key_format", "value_format"]}
        formats={formatsInUrl()}
        onChange={setParams}
      />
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
            {data ? <Badge tone="good">Live</Badge> : <Badge>Connecting</Badge>}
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
      <Highlighted text={oneLine(payload.text)} language={payload.format} />
      {payload.truncated && "…"}
    </>
  );
}
