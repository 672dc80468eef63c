// Page structure, and the loading, empty and error states.
import type { ComponentChildren as Children } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { ApiError, Reply } from "../lib/api";
import { escapeBidi } from "../lib/bidi";
import { capitalize } from "../lib/format";
import type { Resource } from "../lib/hooks";
import { href, route } from "../lib/router";

export type Tone = "good" | "warn" | "bad" | "plain";

export function Page(props: {
  title: string;
  parent?: [view: string, label: string];
  actions?: Children;
  children: Children;
}) {
  useLayoutEffect(() => {
    document.title = `${escapeBidi(props.title)} · Wellhead`;
  }, [props.title]);
  return (
    <>
      <header class="heading">
        {props.parent && (
          <a class="parent" href={href(props.parent[0])}>
            {props.parent[1]}
          </a>
        )}
        <h1>{props.title}</h1>
        <div class="actions">{props.actions}</div>
      </header>
      {props.children}
    </>
  );
}

export function Section(props: { title: string; actions?: Children; children: Children }) {
  return (
    <section class="stack tight" aria-label={props.title}>
      <div class="heading">
        <h2>{props.title}</h2>
        <div class="actions">{props.actions}</div>
      </div>
      {props.children}
    </section>
  );
}

/** Sub-views of a named resource. The first is the default. */
export function Tabs({ tabs }: { tabs: Record<string, Children> }) {
  const { view, params } = route();
  const labels = Object.keys(tabs);
  const current = labels.find((label) => label.toLowerCase() === params.tab) ?? labels[0] ?? "";
  return (
    <>
      <nav class="tabs" aria-label="Sections">
        {labels.map((label) => (
          <a
            key={label}
            href={href(view, { name: params.name, tab: label.toLowerCase() })}
            aria-current={label === current}
          >
            {label}
          </a>
        ))}
      </nav>
      <div class="stack" key={current}>
        {tabs[current]}
      </div>
    </>
  );
}

export function Stats({ items }: { items: Record<string, Children> }) {
  return (
    <dl class="stats">
      {Object.entries(items).map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Badge({ tone = "plain", children }: { tone?: Tone; children: Children }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice(props: { tone: Tone; title?: string; children?: Children }) {
  return (
    <div class={`notice ${props.tone}`} role={props.tone === "bad" ? "alert" : "status"}>
      {props.title && <strong>{props.title}</strong>}
      {props.children}
    </div>
  );
}

export function Empty({ title, children }: { title: string; children?: Children }) {
  return (
    <div class="card empty">
      <strong>{title}</strong>
      <p>{children}</p>
    </div>
  );
}

const ERROR_TITLES: Record<number, string> = {
  0: "The console is unreachable",
  401: "Authentication failed",
  403: "Permission denied",
  404: "Not found",
  503: "The cluster does not respond",
};

export function Failure({ error, note }: { error?: ApiError; note?: string }) {
  return error ? (
    <Notice tone="bad" title={ERROR_TITLES[error.status]}>
      {capitalize(error.message)}
      {note && <p>{note}</p>}
    </Notice>
  ) : null;
}

/** Says what is missing from a view: warnings, and the errors of its secondary requests. */
export function Warnings({ of }: { of: Resource<unknown>[] }) {
  const all = new Set(of.flatMap(({ data, error }) => error?.message ?? data?.warnings ?? []));
  return all.size ? (
    <Notice tone="plain">
      {[...all].map((text) => (
        <p key={text}>{capitalize(text)}</p>
      ))}
    </Notice>
  ) : null;
}

export function Loaded<T>(props: {
  from: Resource<T>;
  also?: Resource<unknown>[];
  children: (data: Reply<T>) => Children;
}) {
  const { data, error } = props.from;
  return (
    <>
      <Failure error={error} note={data && "Showing the last known state, and retrying."} />
      {!data && !error && (
        <div class="card loading" role="status">
          Loading…
        </div>
      )}
      {data && (
        <div class={error ? "stack stale" : "stack"}>
          {!error && <Warnings of={[props.from, ...(props.also ?? [])]} />}
          {props.children(data)}
        </div>
      )}
    </>
  );
}
