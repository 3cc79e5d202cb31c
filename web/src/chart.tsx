import {
  Chart,
  type ChartOptions,
  Filler,
  LinearScale,
  LineController,
  LineElement,
  PointElement,
  type Scale,
  Tooltip,
} from "chart.js";
import { useEffect, useRef } from "react";
import { dateTime } from "./format";
import { Card } from "./widgets";

Chart.register(Filler, LinearScale, LineController, LineElement, PointElement, Tooltip);
Chart.defaults.color = "#7d8599";
Chart.defaults.font.family = "Inter, system-ui, sans-serif";

export interface Series {
  title: string;
  format: (value: number) => string;
  color: string;
  idleMax: number; // the top of the axis while there is no load
  binary?: boolean;
}

// In seconds.
export interface Period {
  length: number;
  tick: number;
  maxStep: number; // samples that are further apart have a gap between them
}

export type Point = { x: number; y: number };

// Round decimal ticks would read like "977 KiB/s".
function setBinaryTicks(axis: Scale) {
  axis.max = 2 ** Math.ceil(Math.log2(axis.max));
  axis.ticks = [0, axis.max / 2, axis.max].map((value) => ({ value }));
}

// At round local times.
function setTimeTicks(axis: Scale, tick: number) {
  const offset = new Date().getTimezoneOffset() * 60;
  axis.ticks = [];
  for (let value = Math.ceil((axis.min - offset) / tick) * tick + offset; value <= axis.max; value += tick)
    axis.ticks.push({ value });
}

function chartOptions(
  { format, idleMax, binary }: Series,
  { length, tick }: Period,
  end: number,
): ChartOptions<"line"> {
  const style = tick < 86_400 ? ({ timeStyle: "short" } as const) : ({ day: "numeric", month: "short" } as const);
  return {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: "nearest", axis: "x", intersect: false },
    elements: { line: { borderWidth: 2, fill: true } },
    plugins: {
      tooltip: {
        displayColors: false,
        callbacks: { title: ([item]) => dateTime(item?.parsed.x ?? 0), label: (item) => format(item.parsed.y) },
      },
    },
    scales: {
      x: {
        type: "linear",
        min: end - length,
        max: end,
        afterBuildTicks: (axis) => setTimeTicks(axis, tick),
        grid: { display: false },
        ticks: { maxRotation: 0, callback: (value) => new Date(Number(value) * 1000).toLocaleString(undefined, style) },
      },
      y: {
        min: 0,
        suggestedMax: idleMax,
        afterBuildTicks: binary ? setBinaryTicks : undefined,
        grid: { color: "#7d859922" },
        ticks: { maxTicksLimit: 4, callback: (value) => format(Number(value)) },
      },
    },
  };
}

// Chart.js interrupts a line at NaN.
const withGaps = (points: Point[], maxStep: number) =>
  points.flatMap((point, index) =>
    point.x - (points[index - 1] ?? point).x > maxStep ? [{ x: point.x - 1, y: Number.NaN }, point] : [point],
  );

export function TimeChart({ series, period, points }: { series: Series; period: Period; points: Point[] }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<Chart<"line">>();
  useEffect(() => {
    if (!canvas.current) return;
    chart.current = new Chart(canvas.current, { type: "line", data: { datasets: [] } });
    return () => chart.current?.destroy();
  }, []);
  useEffect(() => {
    if (!chart.current) return;
    const data = withGaps(points, period.maxStep);
    const isGap = (index: number) => Number.isNaN(data[index]?.y ?? Number.NaN);
    // A sample between gaps, and the newest one, would be too short a line to see.
    const pointRadius = data.map((_, index) => (isGap(index + 1) && (isGap(index - 1) || !data[index + 1]) ? 2 : 0));
    const { color } = series;
    chart.current.options = chartOptions(series, period, Math.max(Date.now() / 1000, points.at(-1)?.x ?? 0));
    chart.current.data.datasets = [
      { data, pointRadius, borderColor: color, pointBackgroundColor: color, backgroundColor: `${color}22` },
    ];
    chart.current.update();
  }, [series, period, points]);
  const last = points.at(-1);
  return (
    <Card title={series.title} tools={<strong>{last ? series.format(last.y) : "No data yet"}</strong>}>
      <div className="chart">
        <canvas ref={canvas} aria-label={`${series.title} over time`} />
      </div>
    </Card>
  );
}
