// Shows bidirectional overrides as escapes. They would reorder the text after them.
import { options } from "preact";

export const escapeBidi = (text: string) =>
  text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (c) => `\\u${c.charCodeAt(0).toString(16)}`);

function escapeChildren(children: unknown): unknown {
  if (typeof children === "string") return escapeBidi(children);
  return Array.isArray(children) ? children.map(escapeChildren) : children;
}

/** Applies to the text of all elements, so that no view can forget it. */
export function escapeRenderedText() {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const props = vnode.props as { children?: unknown } | null;
    if (props?.children) props.children = escapeChildren(props.children);
    next?.(vnode);
  };
}
