// Formats values for display. An unknown value is a dash, never a zero.

export type Maybe<T> = T | null | undefined;
export const UNKNOWN = "–";

const orUnknown = (format: (n: number) => string) => (n: Maybe<number>) =>
  n == null ? UNKNOWN : format(n);
const short = (n: number) => (n < 10 ? String(Number(n.toFixed(1))) : count(n));

export const count = orUnknown((n) => String(Math.round(n)).replace(/\B(?=(\d{3})+$)/g, ","));
export const rate = orUnknown((n) => `${short(n)}/s`);
export const plural = (n: number, noun: string) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

function scaled(units: Record<string, number>) {
  return orUnknown((n) => {
    const fits = ([, size]: [string, number]) => size <= Math.max(n, 1);
    const [unit, size] = Object.entries(units).findLast(fits) ?? ["", 1];
    return `${short(n / size)} ${unit}`;
  });
}

export const bytes = scaled({ B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 });
export const duration = scaled({ ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5, y: 31_536e6 });

/** In UTC, as in SQL. */
export const time = orUnknown(
  (ms) =>
    new Date(ms)
      .toJSON()
      ?.replace("T", " ")
      .replace(/(\.000)?Z/, "") ?? String(ms),
);

export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

/** Unknown if any value is. */
export function sum(values: Maybe<number>[]): number | undefined {
  return values.every((n) => n != null) ? values.reduce((a, b) => a + b, 0) : undefined;
}

/** Indents valid JSON without parsing it, which would round large numbers. */
export function indentJson(json: string): string {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.max(0, Math.min(depth, 20)))}`;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") {
      depth++;
      return token + line();
    }
    if (token === "}" || token === "]") {
      depth--;
      return line() + token;
    }
    if (token === ",") return token + line();
    return token === ":" ? ": " : token.trim();
  });
}
