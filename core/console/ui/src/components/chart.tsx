// Line and bar charts, drawn by uPlot.
import { useLayoutEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { time, UNKNOWN } from "../lib/format";

/** Legible on both backgrounds. */
export const COLORS = [
  "#1098ad",
  "#e8590c",
  "#845ef7",
  "#37b24d",
  "#e64980",
  "#c99700",
  "#4c6ef5",
  "#868e96",
];
const compact = (n: number) =>
  n.toLocaleString("en-US", { notation: "compact", maximumSignificantDigits: 4 });

export interface Series {
  label: string;
  values: (number | null)[];
}

interface Props {
  label: string;
  /** Ascending. Times are in milliseconds. */
  x: number[];
  isTime?: boolean;
  /** Makes a bar chart, whose `x` indexes these names. */
  categories?: string[];
  series: Series[];
  height: number;
}

export function Chart(props: Props) {
  const element = useRef<HTMLElement>(null);
  const plot = useRef<uPlot | null>(null);
  const { x, series, height } = props;
  const data: uPlot.AlignedData = [x, ...series.map((s) => s.values)];
  const shape = JSON.stringify([series.map((s) => s.label), props.isTime, props.categories]);
  useLayoutEffect(() => {
    const parent = element.current;
    if (!parent) return;
    const chart = new uPlot(options(props, parent), data, parent);
    const observer = new ResizeObserver(() => chart.setSize({ width: parent.clientWidth, height }));
    observer.observe(parent);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [shape]);
  useLayoutEffect(() => plot.current?.setData(data));
  return (
    <div class="card chart">
      <figure ref={element} aria-label={props.label} />
    </div>
  );
}

function options(
  { series, categories, isTime = false, height }: Props,
  parent: HTMLElement,
): uPlot.Options {
  const axis: uPlot.Axis = {
    stroke: () => getComputedStyle(parent).color,
    grid: { stroke: "#8882", width: 1 },
    ticks: { show: false },
  };
  const xAxis: uPlot.Axis = { ...axis, space: 90 };
  const xScale: uPlot.Scale = { time: isTime };
  if (categories) {
    xAxis.space = 16 + 8 * Math.min(14, Math.max(0, ...categories.map((name) => name.length)));
    xAxis.incrs = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000];
    xAxis.values = (_, ticks) => ticks.map((i) => categories[i]?.slice(0, 14) ?? "");
    xAxis.grid = { show: false };
    xScale.range = [-0.5, categories.length - 0.5];
  } else if (isTime) {
    xAxis.values = (_, ticks, _axis, _space, step) =>
      ticks.map((ms) =>
        step >= 864e5 || ms % 864e5 === 0 ? time(ms).slice(0, 10) : time(ms).slice(11),
      );
    xScale.range = ({ data: [x] }) => {
      const last = x[x.length - 1] ?? 0;
      return [Math.min(x[0] ?? 0, last - 30_000), last];
    };
  }
  const xValue = (x: number) => categories?.[x] ?? (isTime ? time(x) : x);
  return {
    width: parent.clientWidth,
    height,
    ms: 1,
    padding: [12, 36, 0, 0],
    tzDate: (ms) => uPlot.tzDate(new Date(ms), "Etc/UTC"),
    cursor: { y: false, drag: { x: false }, points: categories ? { show: false } : {} },
    scales: {
      x: xScale,
      y: { range: (_, min, max) => uPlot.rangeNum(Math.min(0, min), max > 0 ? max : 1, 0.1, true) },
    },
    axes: [
      { ...xAxis, size: 32 },
      { ...axis, size: 56, values: (_, ticks) => ticks.map(compact) },
    ],
    series: [
      { label: isTime ? "UTC" : "X", value: (_, x) => (x == null ? UNKNOWN : xValue(x)) },
      ...series.map(
        ({ label }, i): uPlot.Series => ({
          label,
          stroke: COLORS[i],
          width: 2,
          spanGaps: true,
          value: (_, y) => y?.toLocaleString("en-US") ?? UNKNOWN,
          fill: series.length === 1 ? `${COLORS[i]}22` : undefined,
          ...(categories && bars(i, series.length)),
        }),
      ),
    ],
  };
}

/** Places the bars of several series side by side. */
function bars(index: number, total: number): uPlot.Series {
  const width = 0.7 / total;
  const disp: uPlot.Series.BarsPathBuilderDisplay = {
    x0: { unit: 1, values: (plot) => Array.from(plot.data[0], (x) => x - 0.35 + index * width) },
    size: { unit: 1, values: () => [width] },
  };
  return {
    paths: uPlot.paths.bars?.({ disp }),
    fill: COLORS[index],
    width: 0,
    points: { show: false },
  };
}
