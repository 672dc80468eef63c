// SCRAM users and ACLs.
import { Badge, Empty, Loaded, Page, Section } from "../components/layout";
import { Table } from "../components/table";
import { capitalize } from "../lib/format";
import { useApi } from "../lib/hooks";
import { hrefWith } from "../lib/router";

interface User {
  name: string;
  mechanisms: string[];
}

type Acl = Record<
  "principal" | "host" | "name" | "permission" | "operation" | "type" | "pattern",
  string | null
>;

const words = (constant: string | null) =>
  capitalize((constant ?? "unknown").toLowerCase().replaceAll("_", " "));

export function Security() {
  return (
    <Page title="Users and ACLs">
      <Section title="Users">
        <Loaded from={useApi<{ users: User[] }>("users", {}, 15_000)}>
          {({ users }) => (
            <Table
              label="Users"
              rows={users}
              empty={
                <Empty title="No SCRAM users">
                  <code>wellhead user add NAME</code> creates one.
                </Empty>
              }
              columns={[
                {
                  title: "User",
                  value: (u) => u.name,
                  cell: (u) => <a href={hrefWith({ q: `User:${u.name}` })}>{u.name}</a>,
                },
                { title: "Mechanisms", value: (u) => u.mechanisms.join(", ") },
              ]}
            />
          )}
        </Loaded>
      </Section>
      <Section title="ACLs">
        <Loaded from={useApi<{ acls: Acl[] }>("acls", {}, 15_000)}>
          {({ acls }) => (
            <Table
              label="ACLs"
              searchable
              rows={acls}
              empty={
                <Empty title="No ACLs">
                  <code>wellhead acl grant USER read TOPIC</code> adds one.
                </Empty>
              }
              columns={[
                { title: "Principal", value: (a) => a.principal },
                {
                  title: "Permission",
                  value: (a) => a.permission,
                  cell: (a) => (
                    <Badge tone={a.permission === "ALLOW" ? "good" : "bad"}>
                      {words(a.permission)}
                    </Badge>
                  ),
                },
                { title: "Operation", value: (a) => words(a.operation) },
                { title: "Resource type", value: (a) => words(a.type) },
                { title: "Resource", value: (a) => a.name, class: "mono" },
                { title: "Pattern", value: (a) => words(a.pattern) },
                { title: "Host", value: (a) => a.host, class: "mono" },
              ]}
            />
          )}
        </Loaded>
      </Section>
    </Page>
  );
}
