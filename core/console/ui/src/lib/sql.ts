// Generates SQL for the editor, and reads the values of its results.
import { time } from "./format";
import type { SqlColumn } from "./types";

export interface Script {
  sql: string;
}

export const KEYWORDS = new Set(
  `all and as asc between by case cast changes constraint create cross delete desc describe distinct
  drop else emit end exists explain false final from full grace group having hop in inner insert
  interval into is join key left like limit not null on or order over partition pause primary qualify
  replace resume right select show sink stream table then true tumble union using values view
  watermark when where window with within alter check conflict default materialized returning set
  temporary truncate update pipeline begin`.split(/\s+/),
);

/** The other words that PostgreSQL reserves, and the functions that FROM can call. */
const RESERVED = new Set(
  `analyse analyze any array asymmetric authorization binary both collate collation column
  concurrently current_catalog current_date current_role current_schema current_time
  current_timestamp current_user deferrable do except fetch for foreign freeze grant ilike initially
  intersect isnull lateral leading localtime localtimestamp natural notnull offset only outer
  overlaps placing references session_user similar some symmetric system_user tablesample to
  trailing unique unnest user variadic verbose`.split(/\s+/),
);

export const isNumeric = (column: SqlColumn) => /^(int|float|decimal)\b/.test(column.type);

export const isTime = (column: SqlColumn) => /^(date$|timestamp)/.test(column.type);

/** A `timestamp` is in epoch milliseconds. The other times are ISO 8601 text. */
export function epochMs(column: SqlColumn, cell: string): number {
  if (column.type === "timestamp") return Number(cell);
  return Date.parse(column.type === "timestamp[us]" ? `${cell}Z` : cell);
}

export function cellText(column: SqlColumn, cell: string): string {
  if (column.type === "timestamp") return time(Number(cell));
  if (!column.type.startsWith("timestamp")) return cell;
  return cell
    .replace("T", " ")
    .replace(/(?:(\.\d*[1-9])0*|\.0+)(?=Z?$)/, "$1")
    .replace("Z", "+00");
}

/** A name, quoted if necessary. */
export function identifier(name: string): string {
  const word = name.toLowerCase();
  const isPlain = /^[a-z_]\w*$/.test(word) && !KEYWORDS.has(word) && !RESERVED.has(word);
  return isPlain ? name : `"${name.replaceAll('"', '""')}"`;
}

export const literal = (text: string) => `'${text.replaceAll("'", "''")}'`;
export const selectAll = (name: string) => `SELECT * FROM ${identifier(name)} LIMIT 100;`;
