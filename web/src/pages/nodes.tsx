import { request, type Schema } from "../api";
import { Action, Confirm, Input } from "../form";
import { latency, size } from "../format";
import { createToken } from "../join-token";
import { List } from "../table";
import { Badge, Usage } from "../widgets";

function NodeActions({ node }: { node: Schema["Node"] }) {
  const post = (action: string, body?: object) => request("POST", `/nodes/${node.id}/${action}`, body);
  if (node.mode !== "active")
    return (
      <Action needs="operator" verb="Resume" title={`Return node ${node.id} to service`} submit={() => post("use")}>
        <p>This ends its {node.mode}, and it takes new data again.</p>
      </Action>
    );
  return (
    <>
      <Action
        needs="operator"
        label="Maintenance"
        verb="Begin"
        title={`Maintenance of node ${node.id}`}
        submit={({ hours }) => post("maintenance", { hours: Number(hours) })}
      >
        <p>You can then stop the node without causing a rebuild. Redundancy is reduced while it is down.</p>
        <Input label="Hours" name="hours" type="number" min={1} max={168} defaultValue={4} required />
      </Action>
      <Action needs="operator" danger verb="Drain" title={`Drain node ${node.id}`} submit={() => post("drain")}>
        <p>
          Up to {size(node.raw_used)} will move from {node.address} to other nodes, and the cluster will have{" "}
          {size(node.raw_total)} less raw capacity. You can cancel at any time with Resume.
        </p>
      </Action>
    </>
  );
}

function AdminActions({ node }: { node: Schema["Node"] }) {
  return (
    <>
      <Action
        needs="admin"
        label="Rack"
        verb="Save"
        title={`Rack of node ${node.id}`}
        submit={(values) => request("PUT", `/nodes/${node.id}/rack`, values)}
      >
        <p>Nodes with the same label may fail together. Data moves in the background until it survives that.</p>
        <Input label="Rack" name="rack" defaultValue={node.rack} required />
      </Action>
      <Action
        needs="admin"
        danger
        verb="Remove"
        title={`Remove node ${node.id}`}
        submit={() => request("POST", `/nodes/${node.id}/remove`)}
      >
        <p>
          {node.state === "up"
            ? `Up to ${size(node.raw_used)} will move from ${node.address} to other nodes.`
            : `What ${node.address} held will be rebuilt on other nodes.`}{" "}
          The node then leaves the cluster for good, and its server stops. To replace it, add the new node first.
        </p>
        <Confirm word={`node${node.id}`} />
      </Action>
    </>
  );
}

const optionalLatency = (seconds?: number) => (seconds === undefined ? "–" : latency(seconds));

export function Nodes() {
  const add = (
    <Action
      needs="admin"
      primary
      label="Add a node"
      verb="Create token"
      title="Add a node"
      submit={() => createToken("node", {})}
    >
      <p>Whoever uses the token gets the cluster's secret, and with it access to all data.</p>
    </Action>
  );
  return (
    <>
      <List<Schema["Node"]>
        title="Nodes"
        path="/nodes"
        refresh={3}
        tools={add}
        rowKey={(node) => node.id}
        columns={{
          Node: (node) => node.id,
          State: (node) => (
            <>
              <Badge state={node.state} />{" "}
              {node.mode !== "active" && <Badge state={node.leaving ? "leaving" : node.mode} />}
            </>
          ),
          Address: (node) => (
            <>
              {node.address} <span className="muted">{node.rack}</span>
            </>
          ),
          Space: (node) => <Usage used={node.raw_used} total={node.raw_total} />,
          "Shards led": (node) => (node.state === "up" ? node.shards_led : "–"),
          Version: (node) => node.version,
          "": (node) => (
            <>
              <NodeActions node={node} />
              {!node.leaving && <AdminActions node={node} />}
            </>
          ),
        }}
      />
      <List<Schema["Disk"]>
        title="Disks"
        path="/disks"
        refresh={5}
        rowKey={(disk) => `${disk.node}/${disk.name}`}
        columns={{
          Node: (disk) => disk.node,
          State: (disk) => (
            <>
              <Badge state={disk.fault ? "failed" : "healthy"} /> {disk.fault}
            </>
          ),
          Name: (disk) => disk.name,
          Path: (disk) => disk.directory,
          Space: (disk) => <Usage used={disk.used} total={disk.total} />,
          "Read latency": (disk) => optionalLatency(disk.read_seconds),
          "Flush latency": (disk) => optionalLatency(disk.flush_seconds),
        }}
      />
    </>
  );
}
