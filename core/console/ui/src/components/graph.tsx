// A directed graph, laid out in layers from left to right. Nodes are HTML, and edges SVG.
import type { ComponentChildren } from "preact";

export interface GraphNode {
  id: string;
  inputs: string[];
  content: ComponentChildren;
}

const [WIDTH, HEIGHT, GAP_X, GAP_Y] = [196, 88, 36, 16];

export function Graph({ label, nodes }: { label: string; nodes: GraphNode[] }) {
  const places = layout(nodes);
  const at = (id: string) => {
    const { column = 0, row = 0 } = places.get(id) ?? {};
    return { x: column * (WIDTH + GAP_X), y: row * (HEIGHT + GAP_Y) };
  };
  const edge = (from: string, to: string) => {
    const [x1, y1, x2, y2] = [
      at(from).x + WIDTH,
      at(from).y + HEIGHT / 2,
      at(to).x,
      at(to).y + HEIGHT / 2,
    ];
    return (
      <path d={`M${x1} ${y1}C${x1 + 24} ${y1} ${x2 - 30} ${y2} ${x2 - 6} ${y2}h5m-5 -4l5 4l-5 4`} />
    );
  };
  const box = (id: string) => ({
    left: `${at(id).x}px`,
    top: `${at(id).y}px`,
    width: `${WIDTH}px`,
    height: `${HEIGHT}px`,
  });
  return (
    <figure class="card scroll graph" aria-label={label}>
      <div>
        <svg
          aria-hidden="true"
          width={Math.max(...nodes.map(({ id }) => at(id).x)) + WIDTH}
          height={Math.max(...nodes.map(({ id }) => at(id).y)) + HEIGHT}
        >
          {nodes.flatMap(({ id, inputs }) => inputs.map((input) => edge(input, id)))}
        </svg>
        {nodes.map(({ id, content }) => (
          <div key={id} class="slot" style={box(id)}>
            {content}
          </div>
        ))}
      </div>
    </figure>
  );
}

/** A node goes right of its inputs, in the first free row at or below theirs. Cycles are cut. */
function layout(nodes: GraphNode[]) {
  const unvisited = new Map(nodes.map((node) => [node.id, node]));
  const places = new Map<string, { column: number; row: number }>();
  const freeRows: number[] = [];
  const place = (id: string) => {
    const node = unvisited.get(id);
    if (!node) return;
    unvisited.delete(id);
    node.inputs.forEach(place);
    const inputs = node.inputs.flatMap((input) => places.get(input) ?? []);
    const column = Math.max(0, ...inputs.map((input) => input.column + 1));
    const wanted = inputs.length
      ? Math.min(...inputs.map((input) => input.row))
      : Math.max(0, ...freeRows);
    const row = Math.max(wanted, freeRows[column] ?? 0);
    places.set(id, { column, row });
    freeRows[column] = row + 1;
  };
  const followed = new Set<string>();
  const follow = ({ id }: GraphNode) => {
    if (followed.has(id)) return;
    followed.add(id);
    place(id);
    nodes.filter((node) => node.inputs.includes(id)).forEach(follow);
  };
  nodes.toSorted((a, b) => a.inputs.length - b.inputs.length).forEach(follow);
  return places;
}
