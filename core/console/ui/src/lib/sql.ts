// Generates SQL for the editor.
import { call, stream } from "./api";
import type { KafkaRecord, SqlColumn } from "./types";

const SAMPLE_RECORDS = 5;

export const KEYWORDS = new Set(
  `all and as asc between by case cast changes constraint create cross delete desc describe distinct
  drop else emit end exists explain false final from full grace group having hop in inner insert
  interval into is join key left like limit not null on or order over partition pause primary qualify
  replace resume right select show sink stream table then true tumble union using values view
  watermark when where window with within`.split(/\s+/),
);

export const isNumeric = (column: SqlColumn) => /^(int|float|decimal)/.test(column.type);

export function identifier(name: string): string {
  const isPlain = /^[a-z_]\w*$/i.test(name) && !KEYWORDS.has(name.toLowerCase());
  return isPlain ? name : `"${name.replaceAll('"', '""')}"`;
}

export const literal = (text: string) => `'${text.replaceAll("'", "''")}'`;
export const selectAll = (name: string) => `SELECT * FROM ${identifier(name)} LIMIT 100;`;

/** A script that declares a topic's columns, as inferred from its latest records, and reads it. */
export async function scriptForTopic(topic: string): Promise<string> {
  let records: KafkaRecord[] = [];
  for await (const page of stream<{ records: KafkaRecord[] }>("records", {
    topic,
    from: "latest",
  })) {
    records = page.records.filter((record) => record.value);
  }
  const truncated = records.filter((record) => record.value?.truncated).slice(0, SAMPLE_RECORDS);
  for (const { partition, offset } of truncated) {
    records.push(await call<KafkaRecord>("record", { topic, partition, offset }));
  }
  const types = new Map<string, Set<string>>();
  for (const { value } of records) {
    if (value?.format !== "json" || value.truncated || !/^\s*\{/.test(value.text)) continue;
    for (const [name, field] of Object.entries(JSON.parse(value.text))) {
      if (field !== null) types.set(name, (types.get(name) ?? new Set()).add(typeOf(field)));
    }
  }
  const first = records[0]?.value;
  const name = topic.replace(/\W/g, "_");
  const declare = (columns: string, format: string) =>
    `CREATE STREAM ${identifier(name)} ${columns}WITH (topic = ${literal(topic)}, format = '${format}');\n\n${selectAll(name)}`;
  if (first?.schema_id) return declare("", "registry");
  if (first?.format === "hex") return declare("(value bytes) ", "raw");
  if (!types.size) return declare("(value string) ", "text");
  const columns = [...types].map(([field, seen]) => {
    if (seen.has("float")) seen.delete("int");
    if (seen.has("string")) seen.delete("timestamp");
    return `  ${identifier(field)} ${seen.size === 1 ? [...seen][0] : "json"}`;
  });
  return declare(`(\n${columns.join(",\n")}\n) `, "json");
}

function typeOf(value: unknown): string {
  if (typeof value === "number") return Number.isInteger(value) ? "int" : "float";
  if (typeof value === "string")
    return /^\d{4}-\d\d-\d\d[T ][\d:.+Z-]+$/.test(value) ? "timestamp" : "string";
  return typeof value === "boolean" ? "bool" : "json";
}
