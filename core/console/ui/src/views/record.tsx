// One whole record, in a drawer.
import { useState } from "preact/hooks";
import { Code } from "../components/code";
import { Dialog, Select, toast } from "../components/forms";
import { Loaded, Section } from "../components/layout";
import { Table } from "../components/table";
import { bytes, indentJson, time } from "../lib/format";
import { useApi } from "../lib/hooks";
import { route, setParams } from "../lib/router";
import type { KafkaRecord, Payload } from "../lib/types";

type Detail = KafkaRecord & { headers: [string, Payload | null][] };

export function FormatSelect(props: { value?: string; onChange: (value: string) => void }) {
  return (
    <Select
      label="Decode as"
      value={props.value ?? "auto"}
      onChange={props.onChange}
      options={[
        ["auto", "Auto"],
        ["text", "Text"],
        ["hex", "Hex"],
      ]}
    />
  );
}

export function RecordDetail({ topic, id }: { topic: string; id: string }) {
  const [partition, offset] = id.split(".").map(Number);
  const [format, setFormat] = useState(route().params.format);
  const record = useApi<Detail>("record", { topic, partition, offset, format }, Infinity);
  const close = () => setParams({ record: null });
  return (
    <Dialog title={`Partition ${partition}, offset ${offset}`} class="drawer" onClose={close}>
      <button type="button" class="close" onClick={close}>
        Close
      </button>
      <div class="toolbar fields">
        <FormatSelect value={format} onChange={setFormat} />
        <span class="actions muted">{record.data && `${time(record.data.timestamp)} UTC`}</span>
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
                  { title: "Name", cell: ([name]) => name, class: "mono" },
                  {
                    title: "Value",
                    cell: ([, v]) =>
                      v && `${v.format === "hex" ? "0x" : ""}${v.text}${v.truncated ? "…" : ""}`,
                    class: "mono",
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
  const layout = { json: indentJson, hex: hexDump, text: String }[format];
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
