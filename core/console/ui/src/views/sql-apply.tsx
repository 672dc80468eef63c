// The confirmation of a script that changes the cluster.
import { Code } from "../components/code";
import type { Step } from "../components/forms";
import { Notice } from "../components/layout";
import { stream } from "../lib/api";
import type { Script } from "../lib/sql";
import type { SqlResult } from "../lib/types";

/** Returns the messages of the statements once all have run. */
export async function applyScript(script: Script): Promise<string> {
  const request = new AbortController();
  let lines: string[] = [];
  for await (const result of stream<SqlResult>("sql/execute", script, request.signal)) {
    lines = [...result.applied, ...result.warnings];
    // A live query never ends, and only the last statement can be one.
    if (result.mode !== "finite") break;
  }
  return lines.join("\n");
}

export function confirmScript(script: Script, run = () => applyScript(script)): Step {
  const danger = /\b(drop|terminate|replace|update|delete|truncate)\b/i.test(script.sql);
  const children = (
    <>
      <p>These statements will change the cluster, which keeps their views and queries running.</p>
      <Code text={script.sql} language="sql" />
      {danger && (
        <Notice tone="warn">
          DROP, TERMINATE, REPLACE, UPDATE, DELETE and TRUNCATE can remove state and records
          permanently.
        </Notice>
      )}
    </>
  );
  return { submit: "Apply", danger, children, run };
}
