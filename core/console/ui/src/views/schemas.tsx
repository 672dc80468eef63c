// Schema subjects, and the differences between their versions.
import { Select } from "../components/forms";
import { linked } from "../components/kafka";
import { Empty, Loaded, Page, Section, Stats } from "../components/layout";
import { numeric, Table } from "../components/table";
import { diffLines } from "../lib/diff";
import { indentJson, plural, UNKNOWN } from "../lib/format";
import { useApi, useSession } from "../lib/hooks";
import { route, setParams } from "../lib/router";

interface Reference {
  name: string;
  subject: string;
  version: number;
}

interface Version {
  id: number;
  version: number;
  schema: string;
  schemaType?: string;
  references?: Reference[];
}

interface Comparison {
  versions: number[];
  current: Version;
  base: Version | null;
  compatibility: string | null;
}

export function Schemas() {
  const { registry } = useSession();
  const list = useApi<{ subjects: string[] }>("schemas", registry ? {} : null, 15_000);
  return (
    <Page title="Schemas">
      {registry ? (
        <Loaded from={list}>
          {({ subjects }) => (
            <Table
              label="Subjects"
              searchable
              rows={subjects}
              columns={[linked("Subject", "schema", String)]}
              empty={
                <Empty title="No schemas">
                  A serializer registers its schema when it writes its first record.
                </Empty>
              }
            />
          )}
        </Loaded>
      ) : (
        <Empty title="No schema registry">
          Start the server or the console with <code>--registry</code> to see schemas and to decode
          Avro and Protobuf.
        </Empty>
      )}
    </Page>
  );
}

export function Schema({ name }: { name: string }) {
  const { params } = route();
  const args = { name, version: Number(params.version) || null, base: Number(params.base) || null };
  return (
    <Page title={name} parent={["schemas", "Schemas"]}>
      <Loaded from={useApi<Comparison>("schema", args, 30_000)}>
        {({ versions, current, base, compatibility }) => (
          <>
            <Stats
              items={{
                Type: current.schemaType ?? "AVRO",
                "Schema ID": current.id,
                Versions: versions.length,
                Compatibility: compatibility ?? UNKNOWN,
              }}
            />
            <div class="toolbar fields">
              <Select
                label="Version"
                options={versions.map(String)}
                value={String(current.version)}
                onChange={(version) => setParams({ version, base: null })}
              />
              <Select
                label="Compare with"
                options={versions.map((v) => [
                  String(v),
                  v === current.version ? "Nothing" : String(v),
                ])}
                value={String((base ?? current).version)}
                onChange={(version) => setParams({ base: version })}
              />
            </div>
            <Diff base={base ?? current} current={current} />
            {!!current.references?.length && (
              <Section title="References">
                <Table<Reference>
                  label="References"
                  rows={current.references}
                  columns={[
                    { title: "Name", value: (r) => r.name },
                    linked("Subject", "schema", (r) => r.subject),
                    numeric("Version", (r) => r.version),
                  ]}
                />
              </Section>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Diff({ base, current }: { base: Version; current: Version }) {
  const text = ({ schema, schemaType }: Version) =>
    schemaType === "PROTOBUF" ? schema.trim() : indentJson(schema);
  const lines = diffLines(text(base), text(current));
  const total = (change: string) => lines.filter((line) => line.change === change).length;
  const summary = base.version !== current.version && (
    <span class="muted">
      {plural(total("added"), "line")} added, {total("removed")} removed
    </span>
  );
  return (
    <Section title="Definition" actions={summary}>
      <pre class="card diff">
        {lines.map((line) => {
          const Tag = ({ same: "span", added: "ins", removed: "del" } as const)[line.change];
          return <Tag>{line.text}</Tag>;
        })}
      </pre>
    </Section>
  );
}
