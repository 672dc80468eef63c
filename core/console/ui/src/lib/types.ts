// Response types that several views use.

export interface Partition {
  topic: string;
  id: number;
  leader: number | null;
  replicas: number[];
  isr: number[];
}

export interface Consumer {
  name: string;
  queue: boolean;
}

export interface Member {
  id: string;
  client: string;
  host: string;
  assignment: string[];
}

export interface Payload {
  text: string;
  format: "json" | "text" | "hex" | "integer" | "uuid";
  /** Binary data as an integer or a UUID. */
  guess?: string;
  schema_id: number | null;
  bytes: number;
  truncated: boolean;
}

export interface KafkaRecord {
  partition: number;
  offset: number;
  timestamp: number;
  key: Payload | null;
  value: Payload | null;
  visibility: "committed" | "aborted" | "pending" | "unknown";
  /** Only a dead letter in a list has one. */
  reason?: string;
}

export interface SqlColumn {
  name: string;
  type: string;
}

export type SqlRow = (string | null)[];

export interface SqlResult {
  mode: "finite" | "stream" | "table";
  columns: SqlColumn[];
  rows: SqlRow[];
  truncated: boolean;
  message: string;
  /** The messages of the script's changes. */
  applied: string[];
}
