import { type Schema, usePoll } from "../api";
import { count, latency, size, throughput } from "../format";
import { LoadChart, type Series } from "../load-chart";
import { Pending, Stat, Usage } from "../widgets";

const charts: Series[] = [
  { title: "Operations per second", field: "operations_per_second", format: count, color: "#6470e8", idleMax: 10 },
  { title: "Mean latency", field: "mean_latency_seconds", format: latency, color: "#d9892b", idleMax: 0.001 },
  { title: "Read", field: "read_bytes_per_second", format: throughput, color: "#1fa588", idleMax: 1000 },
  { title: "Write", field: "written_bytes_per_second", format: throughput, color: "#b463d6", idleMax: 1000 },
];

function protection({ redundancy, counts }: Schema["Status"]): [string, string] {
  if (counts.shards_not_counted) return ["Unknown", `${counts.shards_not_counted} shards do not answer`];
  if (redundancy.at_risk) return ["At risk", `${size(redundancy.at_risk)} would not survive another failure`];
  if (redundancy.degraded) return ["Reduced", `${size(redundancy.degraded)} to rebuild`];
  return ["Full", "All data has its configured redundancy"];
}

function Summary({ status }: { status: Schema["Status"] }) {
  const { space, counts } = status;
  const [level, detail] = protection(status);
  return (
    <div className="stats">
      <Stat title="Raw capacity" value={`${count((100 * space.raw_used) / (space.raw_total || 1))}% used`}>
        <Usage used={space.raw_used} total={space.raw_total} />
      </Stat>
      <Stat title="File data" value={counts.shards_not_counted ? "Unknown" : size(space.logical)}>
        {!counts.shards_not_counted && `${count(counts.inodes)} inodes, ${space.reduction.toFixed(1)}× reduction`}
      </Stat>
      <Stat title="Redundancy" value={level}>
        {detail}
      </Stat>
      <Stat title="Nodes up" value={`${counts.nodes_up} of ${counts.nodes}`}>
        <a href="#/alerts">{status.alerts.length === 1 ? "1 alert" : `${status.alerts.length || "No"} alerts`}</a>
      </Stat>
    </div>
  );
}

export function Overview() {
  const status = usePoll<Schema["Status"]>("/status", 3);
  const history = usePoll<Schema["LoadSample"][]>("/load/history", 2);
  return (
    <>
      {status.data ? <Summary status={status.data} /> : <Pending error={status.error} />}
      <div className="charts">
        {charts.map((series) => (
          <LoadChart key={series.field} series={series} samples={history.data ?? []} />
        ))}
      </div>
    </>
  );
}
