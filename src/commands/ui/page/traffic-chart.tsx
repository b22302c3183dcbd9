/** Charts of the last 15 minutes, drawn by uPlot. */
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { OverviewMark } from "../../../daemon/api/weft/overview-answer.ts";
import { HISTORY_STEP_MS, HISTORY_STEPS } from "../../../shared/mesh/traffic-history.ts";
import type { TrafficStep } from "../ui-state.ts";

export interface ChartProps {
  readonly label: string;
  readonly now: number;
  readonly steps: readonly TrafficStep[];
  readonly ports: readonly string[];
  /** 0: connections, 1: bytes. */
  readonly field: 0 | 1;
  readonly marks?: readonly OverviewMark[];
  readonly format?: (value: number) => string;
  /** Shows the sum of each step instead of a rate. */
  readonly isCount?: boolean;
  readonly width: number;
  readonly height: number;
}

/** Without `format` it has no axes. */
export function TrafficChart(props: ChartProps) {
  const { label, width, height, format } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const marks = useRef<readonly OverviewMark[]>([]);
  marks.current = props.marks ?? [];
  useEffect(() => {
    if (box.current === null) return;
    const { color } = getComputedStyle(box.current);
    const ink = getComputedStyle(document.body).color;
    const grid = { stroke: withAlpha(ink, 0.15), width: 1 };
    const axis = { stroke: ink, font: "12px system-ui", grid, ticks: { show: false } };
    plot.current = new uPlot(
      {
        width: Math.min(width, box.current.clientWidth),
        height,
        legend: { show: false },
        cursor: { show: false },
        ...(format === undefined ? { padding: [1, 0, 1, 0] } : {}),
        scales: { y: { range: (_, __, max) => [0, Math.max(max, 0.1)] } },
        axes:
          format === undefined
            ? [{ show: false }, { show: false }]
            : [
                { ...axis, size: 24, incrs: [300], values: (_, times) => times.map(clockText) },
                { ...axis, size: 64, values: (_, values) => values.map(format) },
              ],
        series: [
          {},
          { stroke: color, width: 1.5, fill: withAlpha(color, 0.2), points: { show: false } },
        ],
        hooks: { draw: [(drawn) => drawMarks(drawn, marks.current)] },
      },
      [[], []],
      box.current,
    );
    return () => plot.current?.destroy();
  }, [width, height, format]);
  useEffect(() => plot.current?.setData(pointsOf(props)));
  return <div ref={box} class="chart" role="img" aria-label={label} />;
}

/** `color` as getComputedStyle gives it: "rgb(28, 79, 143)". */
function withAlpha(color: string, alpha: number): string {
  return color.replace(/^rgb\((.*)\)$/, `rgba($1, ${alpha})`);
}

function clockText(seconds: number): string {
  return new Date(seconds * 1_000).toTimeString().slice(0, 5);
}

/** The step in progress is shown once it is this old. Its rate is too inaccurate before. */
const PROGRESS_MS_MIN = 3_000;

/** Every step has a point, also those without traffic. */
function pointsOf({ now, steps, ports, field, isCount }: ChartProps): [number[], number[]] {
  const current = now - (now % HISTORY_STEP_MS);
  const last = now - current < PROGRESS_MS_MIN ? current - HISTORY_STEP_MS : current;
  const byTime = new Map(steps.map((step) => [step.at, step.ports]));
  const times = Array.from(
    { length: HISTORY_STEPS },
    (_, n) => last - (HISTORY_STEPS - 1 - n) * HISTORY_STEP_MS,
  );
  const values = times.map((at) => {
    const carried = byTime.get(at);
    const sum = ports.reduce((total, port) => total + (carried?.[port]?.[field] ?? 0), 0);
    return isCount === true ? sum : sum / (Math.min(HISTORY_STEP_MS, now - at) / 1_000);
  });
  return [times.map((at) => at / 1_000), values];
}

/** Updates are solid lines, node failures dashed ones. */
function drawMarks(plot: uPlot, marks: readonly OverviewMark[]): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.strokeStyle = getComputedStyle(document.body).color;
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
