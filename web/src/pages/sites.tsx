import { useState } from "react";
import { request, type Schema } from "../api";
import { Action, Select } from "../form";
import { count, dateTime, plural } from "../format";
import { List } from "../table";
import { VolumeChooser } from "../volume-chooser";
import { Badge, Prose } from "../widgets";

const backlog = ({ pending_changes, lag_seconds }: Schema["SiteDirection"]) =>
  pending_changes === 0 && lag_seconds < 1
    ? "nothing"
    : `${plural(pending_changes, "change")}, ${count(lag_seconds)} s behind`;

function PairActions({ pair: { volume, site, state, read_only } }: { pair: Schema["SitePair"] }) {
  const send = (verb: string) => () =>
    request("POST", `/volumes/${encodeURIComponent(volume)}/sites/${verb}`, { site });
  const verb = state === "paused" || state === "restored" ? "Resume" : "Pause";
  return (
    <>
      <Action needs="operator" verb={verb} title={`${volume} with ${site}`} submit={send(verb.toLowerCase())}>
        <p>During a pause both sites go on working, and their changes queue up.</p>
      </Action>
      {read_only && (
        <Action needs="admin" danger verb="Promote" title={`Promote ${volume}`} submit={send("promote")}>
          <p>The volume becomes writable here, and its changes replicate to {site}. This cannot be undone.</p>
        </Action>
      )}
    </>
  );
}

export function Sites() {
  return (
    <List<Schema["SitePair"]>
      title="Paired volumes"
      path="/sites"
      refresh={5}
      empty="No volume is paired. Run `claudefs site token` at the other cluster, then `claudefs site pair` here."
      rowKey={(pair) => `${pair.volume} ${pair.site}`}
      columns={{
        Volume: (pair) => `${pair.volume}${pair.read_only ? " (read-only)" : ""}`,
        "Other site": (pair) => pair.site,
        State: (pair) => <Badge state={pair.state.replace("_", " ")} />,
        "To receive": (pair) => backlog(pair.incoming),
        "To send": (pair) => backlog(pair.outgoing),
        Conflicts: (pair) => (pair.conflicts ? <Badge state={`${count(pair.conflicts)} open`} /> : "none"),
        Problem: (pair) => <Prose text={pair.problem} />,
        "": (pair) => <PairActions pair={pair} />,
      }}
    />
  );
}

const describe = ({ uid, site, time, change }: Schema["ConflictSide"]) => (
  <>
    <span className="side">{`${uid === undefined ? site : `uid ${uid} at ${site}`} ${change}`}</span>
    <span className="side muted">{dateTime(time)}</span>
  </>
);

export function Conflicts() {
  const [volume, setVolume] = useState("default");
  const route = `/volumes/${encodeURIComponent(volume)}/conflicts`;
  return (
    <List<Schema["Conflict"]>
      key={volume}
      title="Conflicts between sites"
      path={route}
      empty="This volume has no open conflicts."
      tools={<VolumeChooser value={volume} onChange={setVolume} />}
      rowKey={(conflict) => conflict.id}
      columns={{
        Path: (conflict) => <span className="text">{conflict.path}</span>,
        Winner: (conflict) => describe(conflict.winner),
        Loser: (conflict) => describe(conflict.loser),
        "": ({ id, path, winner, loser }) => (
          <Action
            needs="admin"
            verb="Resolve"
            title={path}
            submit={({ keep }) => request("POST", `${route}/resolve`, { id, keep })}
          >
            <p>
              <strong>Winner</strong>, in place now: {describe(winner)}
            </p>
            <p>
              <strong>Loser</strong>: {describe(loser)}
            </p>
            <p>This holds for all sites. A version that is not kept goes to the trash, if the volume has one.</p>
            <Select label="Keep" name="keep" options={[...(loser.kept_as ? ["both"] : []), "winner", "loser"]} />
          </Action>
        ),
      }}
    />
  );
}
