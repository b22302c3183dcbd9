/** Charts of the last 15 minutes, drawn by uPlot. */
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { OverviewMark } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { pointsOf, type Series } from "./chart-points.ts";
import { clockText } from "./format.ts";

export interface ChartProps extends Series {
  readonly label: string;
  readonly marks?: readonly OverviewMark[];
  readonly format: (value: number) => string;
  /** The class that gives the line its colour. */
  readonly tone?: "failing";
}

const HEIGHT = 96;
/** The distances between an axis' labels are whole numbers, because half a byte has no text of its own. */
const AXIS_STEPS = Array.from({ length: 13 }, (_, power) =>
  [1, 2, 5].map((digit) => digit * 10 ** power),
).flat();

/** The chart is as wide as its place. */
export function TrafficChart(props: ChartProps) {
  const { label, format, tone = "" } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const marks = useRef<readonly OverviewMark[]>([]);
  marks.current = props.marks ?? [];
  const isDark = useIsDark();
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const { color, fontFamily } = getComputedStyle(element);
    const ink = getComputedStyle(document.body).color;
    const grid = { stroke: withAlpha(ink, 0.1), width: 1 };
    const font = `11px ${fontFamily}`;
    const axis = { stroke: withAlpha(ink, 0.7), font, grid, gap: 4, ticks: { show: false } };
    const clock = (seconds: number) => clockText(seconds * 1_000).slice(0, 5);
    const drawn = new uPlot(
      {
        width: element.clientWidth,
        height: HEIGHT,
        padding: [8, 14, 0, 0],
        legend: { show: false },
        cursor: { show: false },
        scales: { y: { range: (_, __, max) => [0, Math.max(max, 1)] } },
        axes: [
          { ...axis, size: 20, space: 36, incrs: [300, 600], values: (_, all) => all.map(clock) },
          {
            ...axis,
            size: 50,
            space: 22,
            values: (_, all) => all.map(format),
            incrs: AXIS_STEPS,
          },
        ],
        series: [
          {},
          { stroke: color, width: 1.5, fill: withAlpha(color, 0.15), points: { show: false } },
        ],
        hooks: { draw: [(self) => drawMarks(self, marks.current, withAlpha(ink, 0.5))] },
      },
      [[], []],
      element,
    );
    plot.current = drawn;
    const resize = () => drawn.setSize({ width: element.clientWidth, height: HEIGHT });
    const observer = new ResizeObserver(resize);
    observer.observe(element);
    return () => {
      observer.disconnect();
      drawn.destroy();
    };
  }, [format, isDark]);
  useEffect(() => plot.current?.setData(pointsOf(props)));
  return (
    <figure>
      <figcaption>{label}</figcaption>
      <div ref={box} class={`chart ${tone}`} role="img" aria-label={label} />
    </figure>
  );
}

/** A canvas keeps its colours when the system changes between light and dark, so the chart is made again. */
function useIsDark(): boolean {
  const [query] = useState(() => matchMedia("(prefers-color-scheme: dark)"));
  const [isDark, setDark] = useState(query.matches);
  useEffect(() => {
    const follow = () => setDark(query.matches);
    query.addEventListener("change", follow);
    return () => query.removeEventListener("change", follow);
  }, [query]);
  return isDark;
}

/** `color` as getComputedStyle gives it: "rgb(28, 79, 143)". */
function withAlpha(color: string, alpha: number): string {
  return color.replace(/^rgb\((.*)\)$/, `rgba($1, ${alpha})`);
}

/** Updates are solid lines, node failures dashed ones. */
function drawMarks(plot: uPlot, marks: readonly OverviewMark[], color: string): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.strokeStyle = color;
  ctx.lineWidth = devicePixelRatio;
  for (const { At, Kind } of marks) {
    const x = Math.round(plot.valToPos(At / 1_000, "x", true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.setLineDash(Kind === "node" ? [4, 4] : []);
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}
