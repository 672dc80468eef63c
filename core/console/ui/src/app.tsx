// The entry point: the session, the table of views, and global keys.
import { type ComponentType, render } from "preact";
import { useErrorBoundary, useLayoutEffect, useState } from "preact/hooks";
import { Empty, Failure, Notice, Page } from "./components/layout";
import { applyTheme, Sidebar } from "./components/sidebar";
import { own, setToken } from "./lib/api";
import { escapeRenderedText } from "./lib/bidi";
import { type Session, SessionContext, useApi } from "./lib/hooks";
import { route, setParams } from "./lib/router";
import { Broker, Cluster } from "./views/cluster";
import { Group, Groups } from "./views/groups";
import { Queries, Query } from "./views/queries";
import { Queue, Queues } from "./views/queues";
import { Schema, Schemas } from "./views/schemas";
import { Security } from "./views/security";
import { SignIn } from "./views/sign-in";
import { Sql } from "./views/sql";
import { Topic, Topics } from "./views/topics";
import { Transactions } from "./views/transactions";

interface ViewProps {
  view: string;
  name: string;
}

const VIEWS: Record<string, [ComponentType<ViewProps>, section: string]> = {
  "": [Cluster, ""],
  broker: [Broker, ""],
  topics: [Topics, "topics"],
  topic: [Topic, "topics"],
  groups: [Groups, "groups"],
  group: [Group, "groups"],
  queues: [Queues, "queues"],
  queue: [Queue, "queues"],
  transactions: [Transactions, "transactions"],
  queries: [Queries, "queries"],
  query: [Query, "queries"],
  application: [Query, "queries"],
  sql: [Sql, "sql"],
  schemas: [Schemas, "schemas"],
  schema: [Schema, "schemas"],
  security: [Security, "security"],
};
const TOAST_MS = 8000;

const focusMain = () => document.querySelector("main")?.focus({ preventScroll: true });

function App() {
  const { data: session, error } = useApi<Session>("session", {}, 30_000, "session");
  if (!session)
    return (
      <main>
        <Failure error={error} />
      </main>
    );
  if (!session.authenticated) return <SignIn {...session} />;
  const {
    view,
    params: { name = "" },
  } = route();
  return (
    <SessionContext.Provider value={session}>
      <button type="button" class="skip" onClick={focusMain}>
        Skip to content
      </button>
      <Sidebar section={own(VIEWS, view)?.[1]} />
      <main class="stack" tabIndex={-1}>
        <View key={`${view}/${name}`} view={view} name={name} />
      </main>
      <Toast />
    </SessionContext.Provider>
  );
}

function View(props: ViewProps) {
  const [error] = useErrorBoundary(reportError);
  // Leaving a view moves the focus to the next one, as a page load would.
  useLayoutEffect(
    () => () => {
      scrollTo(0, 0);
      focusMain();
    },
    [],
  );
  const Content = own(VIEWS, props.view)?.[0];
  if (error)
    return (
      <Notice tone="bad" title="This view failed">
        {String(error)}
      </Notice>
    );
  return Content ? (
    <Content {...props} />
  ) : (
    <Page title="Not found">
      <Empty title="There is no such page" />
    </Page>
  );
}

function Toast() {
  const [text, setText] = useState("");
  useLayoutEffect(() => {
    let timer = 0;
    const show = (event: Event) => {
      setText((event as CustomEvent<string>).detail);
      clearTimeout(timer);
      timer = setTimeout(() => setText(""), TOAST_MS);
    };
    addEventListener("toast", show);
    return () => removeEventListener("toast", show);
  }, []);
  return <div role="status">{text && <p class="toast">{text}</p>}</div>;
}

const root = document.body.appendChild(document.createElement("div"));

function update() {
  const { token } = route().params;
  if (token) {
    setToken(token);
    setParams({ token: null });
  }
  applyTheme();
  render(<App />, root);
}

// Deferred, because a view may navigate while it renders.
addEventListener("hashchange", () => queueMicrotask(update));
addEventListener("storage", () => {
  dispatchEvent(new Event("session"));
  update();
});
// Charts are drawn with the colors of the theme.
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", update);
addEventListener("keydown", (event) => {
  if (event.key !== "/" || document.activeElement?.matches("input, textarea, select")) return;
  event.preventDefault();
  document.querySelector<HTMLElement>("input[type=search], .editor textarea")?.focus();
});
escapeRenderedText();
update();
