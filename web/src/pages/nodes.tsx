import type { Schema } from "../api";
import { latency, size } from "../format";
import { joinInstructions } from "../join-token";
import { Operation } from "../operation";
import { type Layout, List } from "../table";
import { Badge, NodeLink, Usage } from "../widgets";

type Node = Schema["Node"];

export function ServiceActions({ node: { id, mode, address, raw_used, raw_total } }: { node: Node }) {
  if (mode !== "active")
    return (
      <Operation route="POST /nodes/{node}/use" at={id} verb="Resume" title={`Return node ${id} to service`}>
        <p>This ends its {mode}, and it takes new data again.</p>
      </Operation>
    );
  return (
    <>
      <Operation
        route="POST /nodes/{node}/maintenance"
        at={id}
        labels={{ hours: "Duration" }}
        label="Maintenance"
        verb="Begin"
        title={`Maintenance of node ${id}`}
      >
        <p>You can then stop the node without causing a rebuild. Redundancy is reduced while it is down.</p>
      </Operation>
      <Operation route="POST /nodes/{node}/drain" at={id} danger verb="Drain" title={`Drain node ${id}`}>
        <p>
          Up to {size(raw_used)} will move from {address} to other nodes, and the cluster will have {size(raw_total)}{" "}
          less raw capacity. You can cancel at any time with Resume.
        </p>
      </Operation>
    </>
  );
}

export function NodeState({ node }: { node: Node }) {
  return (
    <span className="flags">
      <Badge state={node.state} />
      {node.mode !== "active" && <Badge state={node.leaving ? "leaving" : node.mode} />}
    </span>
  );
}

const optionalLatency = (seconds?: number) => (seconds === undefined ? "–" : latency(seconds));

export const diskLayout: Layout<Schema["Disk"]> = {
  rowKey: (disk) => `${disk.node}/${disk.name}`,
  sort: {
    Node: "node",
    Disk: "name",
    State: "fault",
    Space: "used",
    "Read latency": "read_seconds",
    "Flush latency": "flush_seconds",
  },
  columns: {
    Disk: (disk) => (
      <span className="text">
        {disk.name}
        <span className="side muted">{disk.directory}</span>
      </span>
    ),
    State: (disk) => (
      <>
        <Badge state={disk.fault ? "failed" : "healthy"} /> {disk.fault}
      </>
    ),
    Space: (disk) => <Usage used={disk.used} total={disk.total} />,
    "Read latency": (disk) => optionalLatency(disk.read_seconds),
    "Flush latency": (disk) => optionalLatency(disk.flush_seconds),
  },
};

export function Nodes() {
  const add = (
    <Operation<Schema["NewToken"]>
      route="POST /node-tokens"
      primary
      label="Add a node"
      verb="Create token"
      title="Add a node"
      done={(token) => joinInstructions("setup --join", token)}
    >
      <p>Whoever uses the token gets the cluster's secret, and with it access to all data.</p>
    </Operation>
  );
  return (
    <>
      <List<Node>
        title="Nodes"
        path="/nodes"
        refresh={3}
        tools={add}
        rowKey={(node) => node.id}
        sort={{
          Node: "id",
          State: "state",
          Address: "address",
          Space: "raw_used",
          "Shards led": "shards_led",
          Version: "version",
        }}
        columns={{
          Node: (node) => (
            <strong>
              <NodeLink id={node.id} />
            </strong>
          ),
          State: (node) => <NodeState node={node} />,
          Address: (node) => (
            <>
              {node.address} <span className="side muted">{node.rack}</span>
            </>
          ),
          Space: (node) => <Usage used={node.raw_used} total={node.raw_total} />,
          "Shards led": (node) => (node.state === "up" ? node.shards_led : "–"),
          Version: (node) => node.version,
          "": (node) => <ServiceActions node={node} />,
        }}
      />
      <List
        {...diskLayout}
        title="Disks of the nodes that answer"
        path="/disks"
        refresh={5}
        columns={{ Node: (disk) => <NodeLink id={disk.node} />, ...diskLayout.columns }}
      />
    </>
  );
}
