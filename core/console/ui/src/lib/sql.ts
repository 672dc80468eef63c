// Generates SQL for the editor.
import type { SqlColumn } from "./types";

export const KEYWORDS = new Set(
  `all and as asc between by case cast changes constraint create cross delete desc describe distinct
  drop else emit end exists explain false final from full grace group having hop in inner insert
  interval into is join key left like limit not null on or order over partition pause primary qualify
  replace resume right select show sink stream table then true tumble union using values view
  watermark when where window with within`.split(/\s+/),
);

export const isNumeric = (column: SqlColumn) => /^(int|float|decimal)\b/.test(column.type);

export function identifier(name: string): string {
  const isPlain = /^[a-z_]\w*$/i.test(name) && !KEYWORDS.has(name.toLowerCase());
  return isPlain ? name : `"${name.replaceAll('"', '""')}"`;
}

export const literal = (text: string) => `'${text.replaceAll("'", "''")}'`;
export const selectAll = (name: string) => `SELECT * FROM ${identifier(name)} LIMIT 100;`;
