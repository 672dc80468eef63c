// Lag samples of the last hour. The tab collects them whenever it loads a group's lag.

export interface Lag {
  name: string;
  lag: number | null;
  lag_ms: number | null;
}

type Sample = [time: number, records: number | null, ms: number | null];

const KEEP_MS = 3_600_000;
const SAMPLES_MAX = 100_000;
const STORAGE_KEY = `lag:${location.pathname}`;

const history = new Map<string, Sample[]>(JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]"));
addEventListener("pagehide", () =>
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify([...history])),
);

export const lagHistory = (group: string) => history.get(group) ?? [];
export const clearLagHistory = () => history.clear();

export function recordLag(groups: Lag[]) {
  const now = Date.now();
  for (const { name, lag, lag_ms } of groups)
    history.set(name, [...lagHistory(name), [now, lag, lag_ms]]);
  for (const [name, samples] of history) {
    const kept = samples
      .filter(([time]) => time > now - KEEP_MS)
      .slice(-Math.ceil(SAMPLES_MAX / history.size));
    if (kept.length) history.set(name, kept);
    else history.delete(name);
  }
}
