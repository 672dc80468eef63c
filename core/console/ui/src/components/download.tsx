// Downloads of a query's result or a search's matches.
import { useLayoutEffect, useState } from "preact/hooks";
import { asApiError, fetchFile } from "../lib/api";
import type { Resource } from "../lib/hooks";

const CHOICES = {
  csv: { label: "CSV", format: "csv" },
  // Spreadsheets expect it where the decimal separator is a comma.
  semicolons: { label: "CSV (;)", format: "csv", delimiter: ";" },
  jsonl: { label: "JSON lines", format: "jsonl" },
  parquet: { label: "Parquet", format: "parquet" },
};
type Choice = keyof typeof CHOICES;

export function DownloadButtons(props: {
  label: string;
  formats: Choice[];
  download: ReturnType<typeof useDownload>;
}) {
  const { format: running, setFormat } = props.download;
  return (
    <>
      <span class="muted">{running ? "Downloading…" : props.label}</span>
      {running ? (
        <button type="button" onClick={() => setFormat(undefined)}>
          Cancel
        </button>
      ) : (
        props.formats.map((format) => (
          <button type="button" onClick={() => setFormat(format)}>
            {CHOICES[format].label}
          </button>
        ))
      )}
    </>
  );
}

/** Runs the request while a format is set, and saves the file only if it is complete. */
export function useDownload(route: string, name: string, args: (format: string) => object) {
  const [format, setFormat] = useState<Choice>();
  const [outcome, setOutcome] = useState<Resource<object>>({});
  useLayoutEffect(() => {
    if (!format) return;
    const { label: _, format: extension, ...options } = CHOICES[format];
    const request = new AbortController();
    const save = ({ file, warnings }: { file: Blob; warnings: string[] }) => {
      setOutcome({ data: { warnings } });
      const href = URL.createObjectURL(file);
      Object.assign(document.createElement("a"), {
        href,
        download: `${name}.${extension}`,
      }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    };
    setOutcome({});
    fetchFile(route, { ...args(extension), ...options }, request.signal)
      .then(save)
      .catch((thrown) => request.signal.aborted || setOutcome({ error: asApiError(thrown) }))
      .finally(() => setFormat(undefined));
    return () => request.abort();
  }, [format]);
  return { format, setFormat, ...outcome };
}
