// Data loading for views: polling, streaming and rates.
import { createContext } from "preact";
import { useContext, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type ApiError, asApiError, call, own, type Reply, stream } from "./api";
import { rememberQueryNames } from "./query-names";

export interface Session {
  authenticated: boolean;
  user: string | null;
  registry: boolean;
  mechanisms: string[];
  write: boolean;
  version: string;
}

export const SessionContext = createContext({} as Session);
export const useSession = () => useContext(SessionContext);

export interface Resource<T> {
  data?: Reply<T>;
  error?: ApiError;
}

const POLL_MS = 3000;
const LEASE_MS = 30_000;
const RATE_WINDOW_MS = 15_000;

/** Reloads everything on the page, after a change. */
export const refresh = () => dispatchEvent(new Event("refresh"));

/**
 * Polls a route while the tab is visible, and keeps the last data during an outage. A slow request
 * is repeated less often. Null arguments disable it.
 */
export function useApi<T>(
  route: string,
  args: object | null = {},
  intervalMs = POLL_MS,
  reloadEvent = "refresh",
): Resource<T> {
  const key = JSON.stringify([route, args]);
  const [state, setState] = useState<Resource<T> & { key?: string }>({});
  useLayoutEffect(() => {
    if (!args) return;
    let request = new AbortController();
    let timer = 0;
    let lastMs = 0;
    let data: Reply<T> | undefined;
    const cancel = () => {
      request.abort();
      clearTimeout(timer);
    };
    const schedule = (ms: number) => {
      timer = setTimeout(() => (document.hidden ? schedule(1000) : load()), ms);
    };
    const load = async () => {
      cancel();
      request = new AbortController();
      const { signal } = request;
      const started = performance.now();
      try {
        data = await call<T>(route, args, signal);
        rememberQueryNames(data.query_names);
        setState({ key, data });
        // One slow response may just have waited for a failover.
        const usualMs = Math.min(lastMs, performance.now() - started);
        lastMs = performance.now() - started;
        if (intervalMs < Infinity) schedule(Math.max(intervalMs, 5 * usualMs));
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asApiError(thrown);
        const isFinal = [401, 403, 404].includes(error.status);
        if (isFinal) data = undefined;
        setState({ key, data, error });
        schedule(isFinal ? 5 * POLL_MS : POLL_MS);
      }
    };
    load();
    addEventListener(reloadEvent, load);
    return () => {
      cancel();
      removeEventListener(reloadEvent, load);
    };
  }, [key, intervalMs]);
  return state.key === key ? state : {};
}

export interface Streamed<T> extends Resource<T> {
  phase: "idle" | "running" | "stopped" | "done";
  elapsedMs?: number;
}

/**
 * Keeps the latest snapshot of a search or query. Leaving the view cancels it on the server. One
 * that is not idempotent never restarts by itself.
 */
export function useStream<T>(route: string, { isIdempotent = true } = {}) {
  const [state, setState] = useState<Streamed<T>>({ phase: "idle" });
  const request = useRef<AbortController | null>(null);
  useLayoutEffect(() => () => request.current?.abort(), []);
  const start = async (args: object) => {
    request.current?.abort();
    request.current = new AbortController();
    const { signal } = request.current;
    const started = performance.now();
    const update = (change: Partial<Streamed<T>>) => {
      const elapsedMs = performance.now() - started;
      if (!signal.aborted) setState((old) => ({ ...old, ...change, elapsedMs }));
    };
    setState({ phase: "running" });
    try {
      for await (const data of stream<T>(route, args, signal)) update({ data });
      update({ phase: "done" });
    } catch (thrown) {
      const error = asApiError(thrown);
      // The scan's lease expired while the tab or the computer was asleep.
      const hasSlept = error.status === 410 && performance.now() - started > LEASE_MS;
      if (isIdempotent && hasSlept && !signal.aborted) start(args);
      else update({ phase: "stopped", error });
    }
  };
  const stop = () => {
    request.current?.abort();
    setState((old) => ({ ...old, phase: "stopped" }));
  };
  return { ...state, start, stop };
}

/** A sum of offsets. Two sums are comparable only if they cover the same partitions. */
export interface Counter {
  end: number;
  partitions: number;
}

/** Returns each counter's increase per second over the recent polls. */
export function useRates(counters: Record<string, Counter> | undefined) {
  const history = useRef<{ at: number; counters: typeof counters }[]>([]).current;
  return useMemo(() => {
    const at = performance.now();
    while (history[1] && at - history[1].at > RATE_WINDOW_MS) history.shift();
    const oldest = history[0];
    if (counters) history.push({ at, counters });
    return (name: string) => {
      const [before, now] = [own(oldest?.counters, name), own(counters, name)];
      if (!oldest || !before || before.partitions !== now?.partitions) return undefined;
      return Math.max(0, (1000 * (now.end - before.end)) / (at - oldest.at));
    };
  }, [counters]);
}
