import { type Schema, usePoll } from "../api";
import { plural, size } from "../format";
import { Operation } from "../operation";
import { List } from "../table";
import { Badge, Card, Failure, NodeLink, Pending, Prose } from "../widgets";

function note(node: Schema["NodeKey"]) {
  if (node.state === "locked") return "Run `claudefs unlock`.";
  if (node.problem) return node.problem;
  if (node.state === "plaintext") return "Run `claudefs keys encrypt`.";
  return node.state === "rewriting" ? `${size(node.stale_bytes ?? 0)} left` : "";
}

function DataKeys() {
  const { data, error } = usePoll<Schema["DataKeys"]>("/keys/data", 5);
  if (!data) return <Pending error={error} />;
  const hasOldData = data.oldest_epoch < data.epoch;
  const reencrypt = (
    <Operation route="POST /keys/reencrypt" verb="Re-encrypt" title="Re-encrypt file data" confirm="reencrypt">
      <p>
        The nodes rewrite all stored data at the repair rate, including what they must fetch from the object store. This
        cannot be cancelled.
      </p>
    </Operation>
  );
  return (
    <Card title="File data" tools={hasOldData && !data.reencrypting && reencrypt}>
      <p>
        New data uses key epoch {data.epoch}.
        {hasOldData && ` Existing data may use epochs from ${data.oldest_epoch} on.`}
      </p>
      {data.reencrypting && (
        <p>
          Re-encrypting: {size(data.bytes_left)} in {plural(data.segments_left, "segment")} left.
        </p>
      )}
      <Failure error={data.problem} />
    </Card>
  );
}

export function Keys() {
  const rotate = (
    <Operation route="POST /keys/rotate" verb="Rotate" title="Rotate keys" confirm="rotate">
      <p>
        Each node rewrites its metadata under a new key, and new file data gets a new key. The operator's key stays. All
        nodes must be up. Upgrade all clients first: releases before 0.3.0 cannot read the new data.
      </p>
    </Operation>
  );
  return (
    <>
      <List<Schema["NodeKey"]>
        title="Node keys"
        path="/keys/nodes"
        refresh={5}
        tools={rotate}
        rowKey={(node) => node.address}
        sort={{ Node: "node", Address: "address", State: "state" }}
        columns={{
          Node: ({ node }) => (node ? <NodeLink id={node} /> : "–"),
          Address: (node) => node.address,
          State: (node) => <Badge state={node.state} />,
          "Key version": (node) => node.key_version || "",
          "Operator's key": (node) => node.source,
          Note: (node) => <Prose text={note(node)} />,
        }}
      />
      <DataKeys />
    </>
  );
}
