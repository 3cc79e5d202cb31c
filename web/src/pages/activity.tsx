import type { ReactNode } from "react";
import { type Schema, usePoll } from "../api";
import { count, latency, throughput, userOf } from "../format";
import { Table } from "../table";
import { Card, Pending, VolumeLink } from "../widgets";

type Row = Schema["LoadRow"];

const plainName = (row: Row) => <span className="text">{row.name}</span>;

function Busiest({
  title,
  name,
  rows,
  cell = plainName,
}: {
  title: string;
  name: string;
  rows: Row[];
  cell?: (row: Row) => ReactNode;
}) {
  return (
    <Card title={title}>
      <Table
        rows={rows}
        rowKey={(row) => row.name}
        empty="No activity reported."
        sort={{
          [name]: "name",
          "Operations/s": "operations_per_second",
          Read: "read_bytes_per_second",
          Write: "written_bytes_per_second",
          "Mean latency": "mean_latency_seconds",
        }}
        columns={{
          [name]: cell,
          "Operations/s": (row) => count(row.operations_per_second),
          Read: (row) => throughput(row.read_bytes_per_second),
          Write: (row) => throughput(row.written_bytes_per_second),
          "Mean latency": (row) => latency(row.mean_latency_seconds),
        }}
      />
    </Card>
  );
}

export function Activity() {
  const { data, error } = usePoll<Schema["Load"]>("/load", 2);
  if (!data) return <Pending error={error} />;
  return (
    <>
      {data.silent_nodes.length > 0 && (
        <p className="muted">Mounts may be missing: no figures from node {data.silent_nodes.join(", ")}.</p>
      )}
      <Busiest
        title="Busiest volumes"
        name="Volume"
        rows={data.volumes}
        cell={(row) => <VolumeLink name={row.name} />}
      />
      <Busiest title="Busiest clients" name="Client" rows={data.clients} />
      <Busiest title="Busiest users" name="User" rows={data.users} cell={(row) => userOf({ ...row, uid: row.name })} />
      {data.jobs.length > 0 && <Busiest title="Busiest jobs and pods" name="Job" rows={data.jobs} />}
    </>
  );
}
