// A sortable table that renders one page of rows at a time.
import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { count, type Maybe, UNKNOWN } from "../lib/format";
import { route, setParams } from "../lib/router";
import { Empty } from "./layout";

const PAGE_ROWS = 100;

export interface Column<T> {
  title: string;
  /** The value to sort and filter by, and the default content. */
  value?: (row: T) => Maybe<string | number>;
  cell?: (row: T) => Children;
  class?: string;
}

export function numeric<T>(
  title: string,
  value: (row: T) => Maybe<number>,
  format = count,
): Column<T> {
  return { title, value, cell: (row) => format(value(row)), class: "number" };
}

interface Props<T> {
  label: string;
  rows: T[];
  columns: Column<T>[];
  /** Replaces a table without rows. */
  empty?: Children;
  /** Sorts by the first column and adds a filter field, whose text is kept in the URL. */
  searchable?: boolean;
  tools?: Children;
}

export function Table<T>({ label, rows, columns, empty, searchable, tools }: Props<T>) {
  const [sort, setSort] = useState({ column: searchable ? 0 : -1, direction: 1 });
  const [wantedPage, setPage] = useState(0);
  const search = (searchable && route().params.q) || "";
  const matches = (value: unknown) =>
    typeof value === "string" && value.toLowerCase().includes(search.trim().toLowerCase());
  const shown = rows.filter((row) => !search || columns.some((c) => matches(c.value?.(row))));
  const key = columns[sort.column]?.value;
  if (key) shown.sort((a, b) => compare(key(a), key(b), sort.direction));
  const lastPage = Math.max(0, Math.ceil(shown.length / PAGE_ROWS) - 1);
  const page = Math.min(wantedPage, lastPage);
  const start = page * PAGE_ROWS;

  const header = (column: Column<T>, index: number) => {
    const isSorted = sort.column === index;
    const firstDirection = column.class === "number" ? -1 : 1;
    const toggle = () => {
      setSort({ column: index, direction: isSorted ? -sort.direction : firstDirection });
      setPage(0);
    };
    const order = sort.direction > 0 ? "ascending" : "descending";
    return (
      <th scope="col" class={column.class} aria-sort={isSorted ? order : undefined}>
        {column.value ? (
          <button type="button" onClick={toggle}>
            {column.title}
          </button>
        ) : (
          column.title
        )}
      </th>
    );
  };
  const cells = (row: T) =>
    columns.map((column) => (
      <td class={column.class}>{(column.cell ?? column.value)?.(row) ?? UNKNOWN}</td>
    ));

  return (
    <div class="stack tight">
      {searchable && (rows.length > 0 || tools) && (
        <div class="toolbar">
          <input
            type="search"
            aria-label={`Filter ${label}`}
            placeholder="Filter (press /)"
            value={search}
            onInput={(event) => {
              setParams({ q: event.currentTarget.value });
              setPage(0);
            }}
          />
          {tools}
        </div>
      )}
      {rows.length === 0 && empty}
      {rows.length > 0 && shown.length === 0 && <Empty title="Nothing matches the filter" />}
      {shown.length > 0 && (
        <div class="card scroll">
          <table aria-label={label}>
            <thead>
              <tr>{columns.map(header)}</tr>
            </thead>
            <tbody>
              {shown.slice(start, start + PAGE_ROWS).map((row) => (
                <tr>{cells(row)}</tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {lastPage > 0 && (
        <div class="actions">
          <span class="muted">
            {count(start + 1)}–{count(Math.min(start + PAGE_ROWS, shown.length))} of{" "}
            {count(shown.length)}
          </span>
          <button type="button" disabled={page === 0} onClick={() => setPage(page - 1)}>
            Previous
          </button>
          <button type="button" disabled={page === lastPage} onClick={() => setPage(page + 1)}>
            Next
          </button>
        </div>
      )}
    </div>
  );
}

/** Unknown values come last in both directions. */
function compare(a: Maybe<string | number>, b: Maybe<string | number>, direction: number): number {
  if (a == null || b == null) return Number(a == null) - Number(b == null);
  return direction * (Number(a > b) - Number(a < b));
}
