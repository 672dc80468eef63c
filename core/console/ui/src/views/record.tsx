// One whole record, in a drawer.
import { useState } from "preact/hooks";
import { Code } from "../components/code";
import { Dialog, Select, toast } from "../components/forms";
import { Badge, Loaded, Section } from "../components/layout";
import { Table } from "../components/table";
import { bytes, indentJson, time } from "../lib/format";
import { useApi } from "../lib/hooks";
import { route, setParams } from "../lib/router";
import type { KafkaRecord, Payload } from "../lib/types";
import { Resend } from "./topic-actions";

type Detail = KafkaRecord & { headers: [string, Payload | null][] };

const FORMAT_LABELS = {
  key_format: "Key format",
  value_format: "Value format",
  format: "Header format",
};
type FormatName = keyof typeof FORMAT_LABELS;
type Formats = Record<FormatName, string>;

export function formatsInUrl(): Formats {
  const { format = "auto", key_format = format, value_format = format } = route().params;
  return { format, key_format, value_format };
}

export function FormatSelects(props: {
  names: FormatName[];
  formats: Formats;
  onChange: (change: Partial<Formats>) => void;
}) {
  return props.names.map((name) => (
    <Select
      label={FORMAT_LABELS[name]}
      value={props.formats[name]}
      onChange={(value) => props.onChange({ [name]: value })}
      options={[
        ["auto", "Auto"],
        ["text", "Text"],
        ["hex", "Hex"],
        ["integer", "Integer"],
        ["uuid", "UUID"],
      ]}
    />
  ));
}

export function Visibility({ of }: { of: KafkaRecord }) {
  return {
    committed: null,
    aborted: <Badge tone="bad">Aborted</Badge>,
    pending: <Badge tone="warn">Pending</Badge>,
    unknown: <Badge>Outcome unknown</Badge>,
  }[of.visibility];
}

export const guessedType = ({ bytes }: Payload) => (bytes === 16 ? "uuid" : `int${8 * bytes}`);

export function RecordDetail({ topic, id }: { topic: string; id: string }) {
  const [partition = 0, offset = -1] = id.split(".").map(Number);
  const [formats, setFormats] = useState(formatsInUrl);
  const record = useApi<Detail>("record", { topic, partition, offset, ...formats }, Infinity);
  const close = () => setParams({ record: null });
  return (
    <Dialog title={`Partition ${partition}, offset ${offset}`} class="drawer" onClose={close}>
      <button type="button" class="close" onClick={close}>
        Close
      </button>
      <div class="toolbar fields">
        <FormatSelects
          names={["key_format", "value_format", "format"]}
          formats={formats}
          onChange={(change) => setFormats({ ...formats, ...change })}
        />
        {record.data && (
          <div class="actions">
            <Visibility of={record.data} />
            <span class="muted">{time(record.data.timestamp)} UTC</span>
            <Resend topic={topic} record={{ ...record.data, partition, offset }} />
          </div>
        )}
      </div>
      <Loaded from={record}>
        {({ key, value, headers }) => (
          <>
            <Part title="Key" payload={key} />
            <Part title="Value" payload={value} />
            <Section title="Headers">
              <Table
                label="Headers"
                rows={headers}
                empty={<i class="muted">none</i>}
                columns={[
                  { title: "Name", cell: ([name]) => name, class: "mono spaced" },
                  {
                    title: "Value",
                    cell: ([, v]) =>
                      v && `${v.format === "hex" ? "0x" : ""}${v.text}${v.truncated ? "…" : ""}`,
                    class: "mono spaced",
                  },
                ]}
              />
            </Section>
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

function Part({ title, payload }: { title: string; payload: Payload | null }) {
  if (!payload)
    return (
      <Section title={title}>
        <i class="muted">null</i>
      </Section>
    );
  const { text, format, schema_id, truncated } = payload;
  const facts = [
    payload.guess && `${guessedType(payload)} ${payload.guess}`,
    schema_id ? `schema ${schema_id}` : format,
    bytes(payload.bytes),
    truncated && "truncated",
  ];
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => toast("Copied"),
      () => toast("The browser denied access to the clipboard"),
    );
  const actions = (
    <>
      <span class="muted">{facts.filter(Boolean).join(" · ")}</span>
      {isSecureContext && (
        <button type="button" onClick={copy}>
          Copy
        </button>
      )}
    </>
  );
  const layout = { json: indentJson, hex: hexDump, text: String, integer: String, uuid: String }[
    format
  ];
  return (
    <Section title={title} actions={actions}>
      <Code text={layout(text)} language={format} />
    </Section>
  );
}

function hexDump(hex: string): string {
  return hex.replace(/.{1,32}/g, (line, at: number) => {
    const chars = line.replace(/../g, (byte) => String.fromCharCode(Number.parseInt(byte, 16)));
    const address = (at / 2).toString(16).padStart(6, "0");
    return `${address}  ${line.replace(/../g, "$& ").padEnd(49)}${chars.replace(/[^ -~]/g, ".")}\n`;
  });
}
