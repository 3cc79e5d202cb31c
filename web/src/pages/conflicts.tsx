import { useState } from "react";
import { request, type Schema } from "../api";
import { Action, Select } from "../form";
import { dateTime } from "../format";
import { List } from "../table";
import { VolumeChooser } from "../volume-chooser";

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
