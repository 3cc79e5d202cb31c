import {
  CategoryScale,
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
import type { Schema } from "./api";
import { throughput } from "./format";
import { Card } from "./widgets";

Chart.register(CategoryScale, Filler, LinearScale, LineController, LineElement, PointElement, Tooltip);
Chart.defaults.color = "#7d8599";
Chart.defaults.font.family = "Inter, system-ui, sans-serif";

type Format = (value: number) => string;

// Round decimal ticks would read like "977 KiB/s".
function setBinaryTicks(axis: Scale) {
  axis.max = 2 ** Math.ceil(Math.log2(axis.max));
  axis.ticks = [0, axis.max / 2, axis.max].map((value) => ({ value }));
}

function chartOptions(format: Format, suggestedMax: number): ChartOptions<"line"> {
  return {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: "index", intersect: false },
    elements: { point: { radius: 0 }, line: { borderWidth: 2, fill: true, cubicInterpolationMode: "monotone" } },
    plugins: { tooltip: { callbacks: { label: (item) => format(item.parsed.y) } } },
    scales: {
      x: { grid: { display: false }, ticks: { maxTicksLimit: 4, maxRotation: 0 } },
      y: {
        min: 0,
        suggestedMax,
        afterBuildTicks: format === throughput ? setBinaryTicks : undefined,
        grid: { color: "#7d859922" },
        ticks: { maxTicksLimit: 4, callback: (value) => format(Number(value)) },
      },
    },
  };
}

export interface Series {
  title: string;
  field: keyof Schema["Rates"];
  format: Format;
  color: string;
  idleMax: number; // the top of the axis while there is no load
}

export function LoadChart({ series, samples }: { series: Series; samples: Schema["LoadSample"][] }) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<Chart<"line">>();
  useEffect(() => {
    if (!canvas.current) return;
    chart.current = new Chart(canvas.current, {
      type: "line",
      data: { datasets: [] },
      options: chartOptions(series.format, series.idleMax),
    });
    return () => chart.current?.destroy();
  }, [series]);
  useEffect(() => {
    if (!chart.current) return;
    const data = samples.map((sample) => sample[series.field]);
    chart.current.data.labels = samples.map(({ time }) => new Date(time * 1000).toLocaleTimeString("en-GB"));
    chart.current.data.datasets = [{ data, borderColor: series.color, backgroundColor: `${series.color}22` }];
    chart.current.update();
  }, [series, samples]);
  return (
    <Card title={series.title} tools={<strong>{series.format(samples.at(-1)?.[series.field] ?? 0)}</strong>}>
      <div className="chart">
        <canvas ref={canvas} aria-label={`${series.title} over time`} />
      </div>
    </Card>
  );
}
