// Views are addressed as `#/view?name=value`. Names are parameters, so they may contain anything.

type Params = Record<string, string | number | null | undefined>;

export function route(): { view: string; params: Record<string, string | undefined> } {
  const [, view = "", query] = /^#\/([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view, params: Object.fromEntries(new URLSearchParams(query)) };
}

export function href(view: string, params: Params = {}): string {
  const given = Object.entries(params).filter(([, value]) => value != null && value !== "");
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  return `#/${view}${given.length ? `?${query}` : ""}`;
}

/** The current view with some parameters changed. */
export const hrefWith = (changes: Params) => href(route().view, { ...route().params, ...changes });

export function navigate(to: string, { replace = false } = {}) {
  history[replace ? "replaceState" : "pushState"](null, "", to);
  dispatchEvent(new Event("hashchange"));
}

/** Records a view's state in its URL, without a history entry. */
export const setParams = (changes: Params) => navigate(hrefWith(changes), { replace: true });
