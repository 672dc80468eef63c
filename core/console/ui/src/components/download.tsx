// Downloads of a query's result or a search's matches.
import { useLayoutEffect, useState } from "preact/hooks";
import { asApiError, fetchFile } from "../lib/api";
import type { Resource } from "../lib/hooks";

const LABELS = { csv: "CSV", jsonl: "JSON lines", parquet: "Parquet" };

export function DownloadButtons(props: {
  label: string;
  formats: (keyof typeof LABELS)[];
  download: ReturnType<typeof useDownload>;
}) {
  const { format: running, setFormat } = props.download;
  return (
    <>
      <span class="muted">{running ? "Downloading…" : props.label}</span>
      {running ? (
        <button type="button" onClick={() => setFormat("")}>
          Cancel
        </button>
      ) : (
        props.formats.map((format) => (
          <button type="button" onClick={() => setFormat(format)}>
            {LABELS[format]}
          </button>
        ))
      )}
    </>
  );
}

/** Runs the request while a format is set, and saves the file only if it is complete. */
export function useDownload(route: string, name: string, args: (format: string) => object) {
  const [format, setFormat] = useState("");
  const [outcome, setOutcome] = useState<Resource<object>>({});
  useLayoutEffect(() => {
    if (!format) return;
    const request = new AbortController();
    const save = ({ file, warnings }: { file: Blob; warnings: string[] }) => {
      setOutcome({ data: { warnings } });
      const href = URL.createObjectURL(file);
      Object.assign(document.createElement("a"), { href, download: `${name}.${format}` }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    };
    setOutcome({});
    fetchFile(route, args(format), request.signal)
      .then(save)
      .catch((thrown) => request.signal.aborted || setOutcome({ error: asApiError(thrown) }))
      .finally(() => setFormat(""));
    return () => request.abort();
  }, [format]);
  return { format, setFormat, ...outcome };
}
