// The configs of a topic, broker or group. Defaults are hidden at first.
import { Action, Checkbox, Field } from "../components/forms";
import { Badge, Empty, Loaded, Notice } from "../components/layout";
import { type Column, Table } from "../components/table";
import { call } from "../lib/api";
import { bytes, duration } from "../lib/format";
import { useApi, useSession } from "../lib/hooks";
import { route, setParams } from "../lib/router";

interface Setting {
  name: string;
  value: string | null;
}

interface Config extends Setting {
  default: Setting | null;
  source: string;
  sensitive: boolean;
  documentation: string | null;
}

export function Configs({ kind, name }: { kind: "topic" | "broker" | "group"; name: string }) {
  const configs = useApi<{ configs: Config[] }>("configs", { [kind]: name }, 30_000);
  const { all, q } = route().params;
  const columns: Column<Config>[] = [
    {
      title: "Name",
      value: (c) => c.name,
      cell: (c) => <span title={c.documentation ?? undefined}>{c.name}</span>,
      class: "mono",
    },
    {
      title: "Value",
      cell: (c) => (c.sensitive ? <Badge>Hidden</Badge> : <Value {...c} />),
      class: "mono",
    },
    { title: "Default", cell: (c) => c.default && <Value {...c.default} />, class: "mono" },
    { title: "Source", cell: (c) => <Badge>{c.source}</Badge> },
  ];
  if (useSession().write && kind === "topic") {
    columns.push({
      title: "Actions",
      cell: (c) => <Edit topic={name} config={c} />,
      class: "narrow",
    });
  }
  return (
    <Loaded from={configs}>
      {(data) => (
        <Table
          label="Configs"
          searchable
          columns={columns}
          rows={data.configs.filter((config) => all || q || config.source !== "default")}
          tools={
            <Checkbox
              label="Show defaults"
              checked={!!all}
              onChange={(on) => setParams({ all: on ? 1 : null })}
            />
          }
          empty={<Empty title="Every config has its default value" />}
        />
      )}
    </Loaded>
  );
}

/** The exact text, followed by a readable size or duration. */
function Value({ name, value }: Setting) {
  const n = Number(value);
  let readable = "";
  if (name.endsWith(".bytes") && n >= 1024) readable = bytes(n);
  if (name.endsWith(".ms") && n >= 1000) readable = duration(n);
  if (name.endsWith(".hours") && n > 0) readable = "hours";
  return (
    <>
      {value}
      {readable && Number.isSafeInteger(n) && <span class="muted"> ({readable})</span>}
    </>
  );
}

function Edit({ topic, config }: { topic: string; config: Config }) {
  const { name } = config;
  const danger = /retention|cleanup|compaction|unclean|durability/.test(name);
  const warning = danger && (
    <Notice tone="warn">Changing this config can lose records permanently.</Notice>
  );
  const set = async (value?: string) => {
    await call("topic/config", { topic, name, value });
    return `Changed ${name}`;
  };
  return (
    <div class="row">
      <Action
        label="Edit"
        title={`Edit ${name}`}
        submit="Save"
        danger={danger}
        run={(values) => set(values.value)}
      >
        <p class="muted">{config.documentation}</p>
        <Field label="Value" name="value" initial={config.value ?? ""} />
        {warning}
      </Action>
      {config.source === "topic" && (
        <Action
          label="Reset"
          title={`Reset ${name}`}
          submit="Reset"
          danger={danger}
          run={() => set()}
        >
          <p>
            {topic} will use the broker's value instead of {config.value}.
          </p>
          {warning}
        </Action>
      )}
    </div>
  );
}
