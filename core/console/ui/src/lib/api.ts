// Calls to the console's server. URLs are relative, so a proxy may add a path prefix.

export type Reply<T> = T & { warnings: string[]; query_names?: Record<string, string> };

const POLL_DELAY_MAX_MS = 400;
/** A scan with more output than this is polled again at once. */
const BULK_BYTES = 256 << 10;

export class ApiError extends Error {
  /** `status` is 0 if the console itself is unreachable. */
  constructor(
    message: string,
    readonly status: number,
  ) {
    super(message);
  }
}

export function asApiError(error: unknown): ApiError {
  return error instanceof ApiError
    ? error
    : new ApiError("The connection to the console failed.", 0);
}

// Unlike a cookie, local storage is not shared with other ports of this host.
const TOKEN_KEY = `token:${location.pathname}`;

export function setToken(token: string) {
  localStorage.setItem(TOKEN_KEY, token);
  dispatchEvent(new Event("session"));
}

async function post(route: string, args: object, init: RequestInit = {}): Promise<Response> {
  const token = encodeURIComponent(localStorage.getItem(TOKEN_KEY) ?? "");
  const headers = {
    "content-type": "application/json",
    "x-wellhead-token": token,
    prefer: "respond-async",
  };
  const body = JSON.stringify(args);
  const response = await fetch(`api/${route}`, { method: "POST", headers, body, ...init });
  if (response.ok) return response;
  if (response.status === 401 && !route.startsWith("session")) dispatchEvent(new Event("session"));
  // A proxy answers with its own page if it cannot reach the console.
  if (response.status >= 500 && response.headers.get("content-type")?.startsWith("text/html"))
    throw new ApiError(`The proxy answered with the status ${response.status}.`, 0);
  const isJson = response.headers.get("content-type") === "application/json";
  throw new ApiError(
    isJson ? (await response.json()).error : await response.text(),
    response.status,
  );
}

export async function call<T>(route: string, args: object = {}, signal?: AbortSignal) {
  return (await (await post(route, args, { signal })).json()) as Reply<T>;
}

/** Yields the response of a scan, which it polls for in short requests (see polling.rs). */
async function* poll(route: string, args: object, signal: AbortSignal) {
  let id: string | null = null;
  const cancel = () => {
    // If this request is lost, the scan's lease expires.
    if (id) post("scan/cancel", { id }, { keepalive: true }).catch(() => {});
  };
  addEventListener("pagehide", cancel);
  try {
    const started = performance.now();
    // This request is never aborted, since cancelling needs its answer.
    let response = await post(route, args);
    for (let offset = 0; ;) {
      id = response.headers.get("x-wellhead-scan");
      const bytes = await response.arrayBuffer();
      signal.throwIfAborted();
      if (bytes.byteLength) yield bytes;
      if (response.status !== 202) return;
      offset += bytes.byteLength;
      const delayMs = Math.min((performance.now() - started) / 5, POLL_DELAY_MAX_MS);
      if (bytes.byteLength < BULK_BYTES)
        await new Promise((resolve) => setTimeout(resolve, delayMs));
      response = await post("scan/poll", { id, offset }, { signal });
    }
  } finally {
    removeEventListener("pagehide", cancel);
    cancel();
  }
}

/** Yields each JSON line of a response. */
export async function* stream<T>(route: string, args: object, signal: AbortSignal) {
  const decoder = new TextDecoder();
  let pending = "";
  for await (const bytes of poll(route, args, signal)) {
    const lines = decoder.decode(bytes, { stream: true }).split("\n");
    lines[0] = pending + lines[0];
    pending = lines.pop() ?? "";
    for (const line of lines) {
      yield parseEvent<T>(line);
    }
  }
}

/** Fetches a file, which is followed by a JSON trailer and the trailer's length. */
export async function fetchFile(route: string, args: object, signal: AbortSignal) {
  // The browser can move blobs to disk.
  const parts: Blob[] = [];
  for await (const bytes of poll(route, args, signal)) parts.push(new Blob([bytes]));
  const body = new Blob(parts, { type: "application/octet-stream" });
  const end = -4 - new DataView(await body.slice(-4).arrayBuffer()).getUint32(0);
  return {
    ...parseEvent<object>(await body.slice(end, -4).text()),
    file: body.slice(0, end, body.type),
  };
}

function parseEvent<T>(json: string): Reply<T> {
  const event = JSON.parse(json);
  if (event.error) throw new ApiError(event.error, event.status);
  return event;
}

/** Looks up a name that a user chose, which may be "constructor". */
export function own<T>(record: Record<string, T> | undefined, name: string): T | undefined {
  return record && Object.hasOwn(record, name) ? record[name] : undefined;
}
