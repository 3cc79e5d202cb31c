import { useState } from "react";
import { type Page, type Schema, usePoll } from "../api";
import { type Period, type Series, TimeChart } from "../chart";
import { count, duration, latency, plural, size, throughput } from "../format";
import { Table } from "../table";
import { Card, Failure, Pending, Segments, Stat } from "../widgets";
import { eventLayout } from "./events";

function protection({ redundancy, counts }: Schema["Status"]): [string, string] {
  if (counts.shards_not_counted) return ["Unknown", `${counts.shards_not_counted} shards do not answer`];
  if (redundancy.at_risk) return ["At risk", `${size(redundancy.at_risk)} would not survive another failure`];
  if (redundancy.degraded) return ["Reduced", `${size(redundancy.degraded)} to rebuild`];
  return ["Full", "All data has its configured redundancy"];
}

function forecast({ growth_per_day: growth, days_until_full: days }: Schema["Space"]): [string, string] {
  if (typeof growth !== "number") return ["Unknown", "Needs a quorum and six hours of history"];
  if (typeof days !== "number") return ["Not growing", growth < 0 ? `${size(-growth)} freed a day` : "Usage is steady"];
  return [duration(days * 86_400), `At ${size(growth)} a day`];
}

function Summary({ status }: { status: Schema["Status"] }) {
  const { space, counts, alerts } = status;
  const { usable_free: free = 0, usable_total: total = 0 } = space;
  const [level, detail] = protection(status);
  const [remaining, growth] = forecast(space);
  return (
    <div className="stats">
      <Stat title="Usable free space" value={size(free)}>
        <label>
          of {size(total)}
          <progress className={free < 0.1 * total ? "bad" : ""} value={total - free} max={total} />
        </label>
        {counts.nodes_up === counts.nodes && `${size(space.raw_total)} raw`}
      </Stat>
      <Stat title="Time until full" value={remaining}>
        {growth}
      </Stat>
      <Stat title="File data" value={counts.shards_not_counted ? "Unknown" : size(space.logical)}>
        {!counts.shards_not_counted && `${count(counts.inodes)} inodes, ${space.reduction.toFixed(1)}× reduction`}
      </Stat>
      <Stat title="Redundancy" value={level}>
        {detail}
      </Stat>
      <Stat title="Nodes up" value={`${counts.nodes_up} of ${counts.nodes}`}>
        <a href="#/alerts">{alerts.length ? plural(alerts.length, "alert") : "No alerts"}</a>
      </Stat>
    </div>
  );
}

type Sample = Schema["HistorySample"];

// `live` is missing for what only the history has.
const charts: (Series & { live?: keyof Schema["Rates"]; stored: (sample: Sample) => number })[] = [
  {
    title: "Operations per second",
    format: count,
    color: "#6470e8",
    idleMax: 10,
    live: "operations_per_second",
    stored: (sample) => sample.operations,
  },
  {
    title: "Mean latency",
    format: latency,
    color: "#d9892b",
    idleMax: 0.001,
    live: "mean_latency_seconds",
    stored: (sample) => sample.latency_seconds,
  },
  {
    title: "Read",
    format: throughput,
    color: "#1fa588",
    idleMax: 1000,
    binary: true,
    live: "read_bytes_per_second",
    stored: (sample) => sample.read_bytes,
  },
  {
    title: "Write",
    format: throughput,
    color: "#b463d6",
    idleMax: 1000,
    binary: true,
    live: "written_bytes_per_second",
    stored: (sample) => sample.written_bytes,
  },
  {
    title: "Used space",
    format: size,
    color: "#3a8fd9",
    idleMax: 1000,
    binary: true,
    stored: (sample) => sample.usable_total - sample.usable_free,
  },
  { title: "Inodes", format: count, color: "#d9587a", idleMax: 10, stored: (sample) => sample.inodes },
];

const ranges = { live: "10 minutes", hour: "Hour", day: "Day", month: "Month" };
const periods: Record<string, Period> = {
  live: { length: 600, tick: 120, maxStep: 30 },
  hour: { length: 3600, tick: 900, maxStep: 150 },
  day: { length: 86_400, tick: 6 * 3600, maxStep: 150 },
  month: { length: 30 * 86_400, tick: 7 * 86_400, maxStep: 5400 },
};

function LiveCharts({ period }: { period: Period }) {
  const samples = usePoll<Schema["LoadSample"][]>("/load/history", 2).data ?? [];
  return (
    <div className="columns">
      {charts.map(
        ({ live, ...series }) =>
          live && (
            <TimeChart
              key={live}
              series={series}
              period={period}
              points={samples.map((each) => ({ x: each.time, y: each[live] }))}
            />
          ),
      )}
    </div>
  );
}

function StoredCharts({ range, period }: { range: string; period: Period }) {
  const { data, error } = usePoll<Schema["History"]>(`/history?range=${range}`, 30);
  if (!data) return <Pending error={error} />;
  return (
    <div className="columns">
      {charts.map((series) => (
        <TimeChart
          key={series.title}
          series={series}
          period={period}
          points={data.samples.map((each) => ({ x: each.time, y: series.stored(each) }))}
        />
      ))}
    </div>
  );
}

function RecentEvents() {
  const { data, error } = usePoll<Page<Schema["Event"]>>("/events?limit=5", 10);
  return (
    <Card title="Recent events" tools={<a href="#/events">All events</a>}>
      {data && <Table {...eventLayout} sort={undefined} rows={data.items} />}
      <Failure error={error} />
    </Card>
  );
}

function Charts() {
  const [range, setRange] = useState("live");
  const period = periods[range] as Period;
  return (
    <>
      <Segments label="Period" options={ranges} value={range} onChange={setRange} />
      {range === "live" ? <LiveCharts period={period} /> : <StoredCharts key={range} range={range} period={period} />}
    </>
  );
}

function Status() {
  const { data, error } = usePoll<Schema["Status"]>("/status", 3);
  return data ? <Summary status={data} /> : <Pending error={error} />;
}

export function Overview() {
  return (
    <>
      <Status />
      <Charts />
      <RecentEvents />
    </>
  );
}
