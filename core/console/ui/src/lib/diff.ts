// A line diff by the longest common subsequence.

export interface DiffLine {
  change: "same" | "added" | "removed";
  text: string;
}

/** Beyond this many comparisons, the differing part is shown as replaced. */
const CELLS_MAX = 16e6;

export function diffLines(before: string, after: string): DiffLine[] {
  const [a, b] = [before.split("\n"), after.split("\n")];
  const suffix: DiffLine[] = [];
  while (a.length && a.at(-1) === b.at(-1)) {
    a.pop();
    suffix.push({ change: "same", text: b.pop() ?? "" });
  }
  let start = 0;
  while (start < a.length && a[start] === b[start]) start++;

  const width = b.length - start + 1;
  const cells = (a.length - start + 1) * width;
  const lengths = new Uint16Array(cells > CELLS_MAX ? 0 : cells);
  const index = (i: number, j: number) => (i - start) * width + j - start;
  const common = (i: number, j: number) => lengths[index(i, j)] ?? 0;
  for (let i = a.length - 1; i >= start && lengths.length; i--) {
    for (let j = b.length - 1; j >= start; j--) {
      lengths[index(i, j)] =
        a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }

  const lines: DiffLine[] = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    if (a[i] === b[j]) {
      lines.push({ change: "same", text: a[i++] ?? "" });
      j++;
    } else if (j === b.length || (i < a.length && common(i + 1, j) >= common(i, j + 1))) {
      lines.push({ change: "removed", text: a[i++] ?? "" });
    } else {
      lines.push({ change: "added", text: b[j++] ?? "" });
    }
  }
  return lines.concat(suffix.reverse());
}
