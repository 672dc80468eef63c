// Calls to the console's server. URLs are relative, so a proxy may add a path prefix.

export type Reply<T> = T & { warnings: string[] };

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

async function post(route: string, args: object, signal?: AbortSignal): Promise<Response> {
  const token = encodeURIComponent(localStorage.getItem(TOKEN_KEY) ?? "");
  const headers = { "content-type": "application/json", "x-wellhead-token": token };
  const body = JSON.stringify(args);
  const response = await fetch(`api/${route}`, { method: "POST", headers, body, signal });
  if (response.ok) return response;
  if (response.status === 401 && !route.startsWith("session")) dispatchEvent(new Event("session"));
  const isJson = response.headers.get("content-type") === "application/json";
  throw new ApiError(
    isJson ? (await response.json()).error : await response.text(),
    response.status,
  );
}

export async function call<T>(route: string, args: object = {}, signal?: AbortSignal) {
  return (await (await post(route, args, signal)).json()) as Reply<T>;
}

/** Yields each JSON line of a response. */
export async function* stream<T>(route: string, args: object, signal?: AbortSignal) {
  const reader = (await post(route, args, signal)).body
    ?.pipeThrough(new TextDecoderStream())
    .getReader();
  let pending = "";
  for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
    const lines = part.value.split("\n");
    lines[0] = pending + lines[0];
    pending = lines.pop() ?? "";
    for (const line of lines) {
      yield parseEvent<T>(line);
    }
  }
}

/** Fetches a file, which is followed by a JSON trailer and the trailer's length. */
export async function fetchFile(route: string, args: object, signal: AbortSignal) {
  const body = await (await post(route, args, signal)).blob();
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
