import { useState } from "react";
import { type Schema, withQuery } from "../api";
import { duration, sentence } from "../format";
import { type Layout, List } from "../table";
import { Badge, Dropdown, NodeLink, Prose, Time, VolumeLink } from "../widgets";
import { Silences } from "./silences";

type Event = Schema["Event"];

export function Subject({ node, volume }: { node?: number | null; volume?: string | null }) {
  if (volume) return <VolumeLink name={volume} />;
  return node ? <NodeLink id={node} /> : <>Cluster</>;
}

export function Description({ kind, text, note }: { kind: string; text: string; note?: string }) {
  return (
    <span className="text">
      <strong>{sentence(kind.replaceAll("_", " "))}</strong> <span className="muted">{note}</span>
      <br />
      <Prose text={sentence(text)} />
    </span>
  );
}

function noteOf({ type, time, since, silenced }: Event): string {
  const notes = [type === "cleared" && since && `lasted ${duration(time - since)}`, silenced && "silenced"];
  return notes.filter(Boolean).join(", ");
}

export const eventLayout: Layout<Event> = {
  rowKey: (event) => event.id,
  empty: "No events match.",
  sort: { Time: "time" },
  columns: {
    Time: (event) => <Time at={event.time} />,
    Severity: (event) => <Badge state={event.type === "cleared" ? "cleared" : event.severity} />,
    Concerns: (event) => <Subject {...event} />,
    Event: (event) => <Description {...event} note={noteOf(event)} />,
  },
};

export const ages = { "": "Any time", "1h": "Last hour", "1d": "Last day", "7d": "Last week", "30d": "Last month" };
const severities = { "": "Any severity", warning: "Warning or worse", critical: "Critical" };

// All events, or those of one node or volume.
export function EventList({ node, volume }: { node?: number; volume?: string }) {
  const [since, setSince] = useState("");
  const [severity, setSeverity] = useState("");
  const { Concerns: _, ...columns } = eventLayout.columns;
  const tools = (
    <>
      <Dropdown label="Severity" options={severities} value={severity} onChange={setSeverity} />
      <Dropdown label="Period" options={ages} value={since} onChange={setSince} />
    </>
  );
  return (
    <List
      {...eventLayout}
      {...((node || volume) && { columns })}
      title="Events"
      path={withQuery("/events", { since, severity, node, volume })}
      refresh={10}
      tools={tools}
    />
  );
}

export function Events() {
  return (
    <>
      <Silences />
      <EventList />
    </>
  );
}
