// Writes the Grafana dashboards into the directory given as argument. `tools/check-web --write` runs it.
import { mkdirSync, writeFileSync } from "node:fs";
import { dashboard, graph, stat } from "./panels.ts";

const job = (name: string, more = "") => `claudefs_${name}{job="$job"${more}}`;
const instance = (name: string) => job(name, ',instance=~"$instance"');
const volume = (name: string) => job(name, ',volume=~"$volume"');
// Every gateway reports the whole cluster, so these must not be summed.
const cluster = (name: string, by = "job") => `max by (${by}) (${job(`cluster_${name}`)})`;
const rate = (series: string, by = "job") => `sum by (${by}) (rate(${series}[$__rate_interval]))`;
const p99 = (buckets: string, by: string) => `histogram_quantile(0.99, ${rate(buckets, `le, ${by}`)})`;
const top = (label: string, expr: string) => ({ [`{{${label}}}`]: `topk(20, ${expr})` });
const topRate = (label: string, series: string) => top(label, rate(series, label));
const role = (name: string) => job("build_info", `,role="${name}",instance=~"$instance"`);
const instancesOf = (name: string) => ({ instance: job("build_info", `,role="${name}"`) });

const processPanels = (name: string) => [
  graph(
    "CPU cores",
    "short",
    top("instance", `${rate("process_cpu_seconds_total", "job, instance")} and on (job, instance) ${role(name)}`),
  ),
  graph("Memory", "bytes", top("instance", `process_resident_memory_bytes and on (job, instance) ${role(name)}`)),
];
const operationPanels = (select: (name: string) => string, histogram: string) => [
  graph("Operations", "ops", { "{{operation}}": rate(select(`${histogram}_count`), "operation") }),
  graph("Latency, 99th percentile", "s", { "{{operation}}": p99(select(`${histogram}_bucket`), "operation") }),
];
const diskIo = (part: string) => rate(instance(`device_io_duration_seconds_${part}`), "instance, device, operation");
const volumeLatency = "volume_operation_duration_seconds";
const clientLatency = "client_operation_duration_seconds";

const dashboards = [
  dashboard("Cluster", {}, [
    stat("State", "none", `${cluster("state", "state")} == 1`, "state"),
    stat("Alerts", "none", cluster("alerts")),
    stat("Nodes down", "none", `${cluster("nodes")} - ${cluster("nodes_up")}`),
    stat("Leaderless shards", "none", cluster("leaderless_shards")),
    stat("Data at risk", "bytes", cluster("at_risk_bytes")),
    stat("Inodes", "short", cluster("inodes")),
    ...operationPanels(job, volumeLatency),
    graph("Throughput", "binBps", {
      read: rate(job("volume_read_bytes_total")),
      write: rate(job("volume_written_bytes_total")),
    }),
    graph("Raw capacity", "bytes", { used: cluster("raw_used_bytes"), total: cluster("raw_total_bytes") }),
    graph("Missing redundancy", "bytes", { degraded: cluster("degraded_bytes"), "at risk": cluster("at_risk_bytes") }),
    graph("Problems", "none", {
      "{{kind}}": `${cluster("problems", "kind")} or on () label_replace(0 * ${cluster("alerts")}, "kind", "none", "", "")`,
    }),
  ]),
  dashboard("Nodes", instancesOf("server"), [
    graph("Fullest devices", "percentunit", {
      "{{instance}} {{device}}": `topk(20, ${instance("device_used_bytes")} / ${instance("device_total_bytes")})`,
    }),
    graph("Slowest disks, mean latency", "s", {
      "{{instance}} {{device}} {{operation}}": `topk(20, ${diskIo("sum")} / (${diskIo("count")} > 0))`,
    }),
    graph("Metadata commits", "ops", topRate("instance", instance("raft_commit_index_total"))),
    graph("Shards led", "none", top("instance", instance("raft_groups_led"))),
    graph("Lagging replicas", "none", top("instance", instance("raft_lagging_members"))),
    graph("Connections", "none", top("instance", instance("rpc_connections"))),
    graph("Clock skew", "s", top("instance", `abs(${instance("clock_skew_seconds")})`)),
    ...processPanels("server"),
  ]),
  dashboard("Volumes", { volume: job("volume_used_bytes") }, [
    graph("Space", "bytes", top("volume", `max by (volume) (${volume("volume_used_bytes")})`)),
    graph(
      "Quota used",
      "percentunit",
      top("volume", `max by (volume) (${volume("volume_used_bytes")} / (${volume("volume_quota_bytes")} > 0))`),
    ),
    graph("Read", "binBps", topRate("volume", volume("volume_read_bytes_total"))),
    graph("Write", "binBps", topRate("volume", volume("volume_written_bytes_total"))),
    ...operationPanels(volume, volumeLatency),
  ]),
  dashboard("Clients", instancesOf("client"), [
    ...operationPanels(instance, clientLatency),
    graph("Read", "binBps", topRate("instance", instance("client_read_bytes_total"))),
    graph("Write", "binBps", topRate("instance", instance("client_written_bytes_total"))),
    graph("Uncommitted writes", "bytes", top("instance", instance("client_dirty_bytes"))),
    graph("Lease recalls", "ops", topRate("instance", instance("lease_recalls_total"))),
    ...processPanels("client"),
  ]),
  dashboard("Background", {}, [
    graph("Backlog", "bytes", { "{{task}}": cluster("backlog_bytes", "task") }),
    graph("Progress", "binBps", {
      scrub: rate(job("scrub_verified_bytes_total")),
      reclaim: rate(job("reclaimed_bytes_total")),
      compaction: rate(job("compaction_moved_bytes_total")),
      balance: rate(job("balance_moved_bytes_total")),
    }),
    graph("Object store traffic", "binBps", topRate("kind", job("object_store_bytes_total"))),
    graph("Object store latency, 99th percentile", "s", {
      p99: p99(job("object_store_duration_seconds_bucket"), "job"),
    }),
    graph("Object store errors", "ops", topRate("kind", job("object_store_errors_total"))),
    graph("Backup age", "s", { age: `max(${job("backup_age_seconds")})` }),
    graph("Trash", "bytes", { trash: cluster("trash_bytes") }),
    graph("Site lag", "s", top("volume", `max by (volume) (${job("site_lag_seconds")})`)),
    graph("Site conflicts", "short", top("volume", `max by (volume) (${job("site_conflicts")})`)),
  ]),
];

const directory = process.argv[2] ?? ".";
mkdirSync(directory, { recursive: true });
for (const each of dashboards) writeFileSync(`${directory}/${each.uid}.json`, `${JSON.stringify(each, null, 2)}\n`);
