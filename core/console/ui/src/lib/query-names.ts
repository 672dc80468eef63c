// A stored query's group and internal topics are named after its id. Responses that list them also
// have the queries' names. Ids are never reused.

const names = new Map<string, string>();

export function rememberQueryNames(byGroup: Record<string, string> = {}) {
  for (const [group, name] of Object.entries(byGroup)) names.set(group, name);
}

export function displayName(resource: string): string {
  const [, group = "", rest] = /^(wellhead-query-[0-9a-f]+)(?:-(.+))?$/.exec(resource) ?? [];
  const name = names.get(group);
  return name ? `Query ${name}${rest ? `: ${rest}` : ""}` : resource;
}
