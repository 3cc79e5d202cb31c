// The page of one node.
import { type Schema, useAll } from "../api";
import { count, plural, size } from "../format";
import { Operation } from "../operation";
import { Sublist } from "../table";
import { Card, Facts, Limit, Pending, Prose, Stat } from "../widgets";
import { EventList } from "./events";
import { diskLayout, NodeState, ServiceActions } from "./nodes";
import { Silence } from "./silences";

// With the fields of `claudefs status --json` that the API description does not list.
type Node = Schema["Node"] & {
  roles: string[];
  tls: string;
  clock_ahead: number | null;
  features?: Record<string, { on: boolean; why: string }>;
};

function AdminActions({ node }: { node: Node }) {
  const { id, address } = node;
  return (
    <>
      <Operation
        route="PUT /nodes/{node}/rack"
        at={id}
        current={{ rack: node.rack }}
        label="Rack"
        verb="Save"
        title={`Rack of node ${id}`}
      >
        <p>Nodes with the same label may fail together. Data moves in the background until it survives that.</p>
      </Operation>
      <Operation
        route="POST /nodes/{node}/remove"
        at={id}
        verb="Remove"
        title={`Remove node ${id}`}
        confirm={`node${id}`}
      >
        <p>
          {node.state === "up"
            ? `Up to ${size(node.raw_used)} will move from ${address} to other nodes.`
            : `What ${address} held will be rebuilt on other nodes.`}{" "}
          The node then leaves the cluster for good, and its server stops. To replace it, add the new node first.
        </p>
      </Operation>
    </>
  );
}

function Details({ node }: { node: Node }) {
  const clock = node.clock_ahead;
  const features = Object.entries(node.features ?? {}).map(([name, { on, why }]) => [
    name,
    <Prose key={name} text={on ? "on" : why ? `off: ${why}` : "off"} />,
  ]);
  return (
    <>
      <Card title="Details">
        <Facts
          facts={{
            Address: node.address,
            Rack: node.rack || "none",
            Roles: node.roles.map((role) => role.split(":")[0]).join(", "),
            TLS: node.tls,
            Clock:
              clock === null ? "not measured" : `${Math.abs(clock).toFixed(3)} s ${clock < 0 ? "behind" : "ahead"}`,
          }}
        />
      </Card>
      {features.length > 0 && (
        <Card title="Kernel and device features">
          <Facts facts={Object.fromEntries(features)} />
        </Card>
      )}
    </>
  );
}

export function NodePage({ name }: { name: string }) {
  const { data, error } = useAll<Node>("/nodes", 3);
  const alerts = useAll<Schema["Alert"]>("/alerts", 10).data;
  if (!data) return <Pending error={error} />;
  const node = data.find(({ id }) => `${id}` === name);
  if (!node) return <p className="card empty">There is no node {name}.</p>;
  const { id } = node;
  const own = alerts?.filter((alert) => alert.node === id);
  return (
    <>
      <header>
        <NodeState node={node} />
        <div className="tools">
          <Silence label="Silence" title={`Silence node ${id}`} given={{ node: id }} />
          <ServiceActions node={node} />
          {!node.leaving && <AdminActions node={node} />}
        </div>
      </header>
      <div className="stats">
        <Stat title="Raw space used" value={size(node.raw_used)}>
          {node.raw_total > 0 && <Limit used={node.raw_used} limit={node.raw_total} format={size} />}
        </Stat>
        <Stat title="Shards led" value={node.state === "up" ? count(node.shards_led) : "–"} />
        <Stat title="Alerts" value={own ? count(own.length) : "Unknown"}>
          {!!own?.length && <a href="#/alerts">See {plural(own.length, "alert")}</a>}
        </Stat>
        <Stat title="Version" value={node.version || "Unknown"} />
      </div>
      <Details node={node} />
      <Sublist
        {...diskLayout}
        title="Disks"
        path="/disks"
        refresh={5}
        where={(disk) => disk.node === id}
        empty="The node does not answer, so its disks are not known."
      />
      <EventList node={id} />
    </>
  );
}
