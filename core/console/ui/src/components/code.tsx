// Syntax highlighting. Tokens become text nodes, never markup.
import { escapeBidi } from "../lib/bidi";
import { KEYWORDS } from "../lib/sql";

const HIGHLIGHTED_CHARS_MAX = 100_000;
const TOKENS = {
  json: /("[^"\\]*(?:\\.[^"\\]*)*"?:?|-?\d[\d.eE+-]*|\w+)/,
  sql: /(--.*|'[^']*'?|"[^"]*"?|\d[\d.]*|\w+)/,
};

function tokenClass(token: string, language: string): string | undefined {
  if (token.startsWith("--")) return "muted";
  if (/^-?\d/.test(token)) return "token-number";
  if (token.startsWith("'")) return "token-string";
  if (token.startsWith('"') && language === "json")
    return token.endsWith('":') ? "muted" : "token-string";
  return KEYWORDS.has(token.toLowerCase()) ? "token-keyword" : undefined;
}

export function Highlighted({ text, language }: { text: string; language: string }) {
  if ((language !== "json" && language !== "sql") || text.length > HIGHLIGHTED_CHARS_MAX)
    return escapeBidi(text);
  return text
    .split(TOKENS[language])
    .map((part, i) =>
      i % 2 ? <span class={tokenClass(part, language)}>{part}</span> : escapeBidi(part),
    );
}

export function Code({ text, language = "text" }: { text: string; language?: string }) {
  return (
    <pre class="card code">
      <Highlighted text={text} language={language} />
    </pre>
  );
}
