import { useState } from "react";
import { type Schema, useMay, usePoll, volumePath } from "../api";
import { count, userOf } from "../format";
import { Operation } from "../operation";
import { type Layout, List, Table } from "../table";
import { Card, Pending, Time } from "../widgets";

const periods = { "Last minute": 60, "Last hour": 3600, "Last day": 86400 };

export const changeColumns: Layout<Omit<Schema["FileAudit"], "seq">>["columns"] = {
  Time: (change) => change.time && <Time at={Date.parse(change.time) / 1000} />,
  Change: (change) => change.change,
  User: userOf,
  Path: ({ old_path, path }) => <span className="text">{old_path ? `${old_path} → ${path}` : path}</span>,
};

const consequences = new Map([
  ["claudefs.audit", "This turns auditing off for the volume. Its audit log is kept."],
  ["claudefs.index", "This deletes the volume's index."],
]);

function Feed({ base }: { base: string }) {
  const [from, setFrom] = useState("seconds=3600");
  const { data, error } = usePoll<Schema["FeedPage"]>(`${base}/changes?${from}`, 10);
  const tools = (
    <>
      <select aria-label="Period" defaultValue={3600} onChange={(event) => setFrom(`seconds=${event.target.value}`)}>
        {Object.entries(periods).map(([title, seconds]) => (
          <option key={title} value={seconds}>
            {title}
          </option>
        ))}
      </select>
      <button type="button" disabled={!data?.items.length} onClick={() => setFrom(`since=${data?.cursor}`)}>
        Later changes
      </button>
    </>
  );
  return (
    <Card title="Changes, oldest first" tools={tools}>
      {data ? (
        <Table
          key={from}
          rows={data.items}
          rowKey={(change) => change.cursor}
          empty="No further changes."
          columns={changeColumns}
        />
      ) : (
        <Pending error={error} />
      )}
    </Card>
  );
}

export function Changes({ volume: { name: volume } }: { volume: Schema["Volume"] }) {
  const base = volumePath(volume);
  return (
    <>
      <List<Schema["Consumer"]>
        title="Consumers"
        path={`${base}/consumers`}
        refresh={10}
        sort={{ Name: "name", "Pending changes": "pending" }}
        empty="Nothing consumes this volume's changes."
        rowKey={(consumer) => consumer.name}
        columns={{
          Name: (consumer) => consumer.name,
          "Pending changes": (consumer) => count(consumer.pending),
          State: (consumer) => (
            <span className="text">{consumer.gap ? "missed changes" : (consumer.error ?? "ok")}</span>
          ),
          "": ({ name }) => (
            <Operation
              route="POST /volumes/{volume}/consumers/delete"
              at={volume}
              given={{ name }}
              verb="Delete"
              title={`Delete ${name}`}
              confirm={name}
            >
              <p>{consequences.get(name) ?? "It loses its position in the feed."}</p>
            </Operation>
          ),
        }}
      />
      {useMay("GET /volumes/{volume}/changes") && <Feed base={base} />}
    </>
  );
}
