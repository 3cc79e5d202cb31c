import { type Schema, volumePath } from "../api";
import { dateTime, userOf } from "../format";
import { Operation } from "../operation";
import { List } from "../table";

const describe = (side: Schema["ConflictSide"]) => (
  <>
    <span className="side">{`${side.uid === undefined ? "" : `${userOf(side)} at `}${side.site} ${side.change}`}</span>
    <span className="side muted">{dateTime(side.time)}</span>
  </>
);

export function Conflicts({ volume: { name: volume } }: { volume: Schema["Volume"] }) {
  return (
    <List<Schema["Conflict"]>
      title="Conflicts between sites"
      path={`${volumePath(volume)}/conflicts`}
      refresh={15}
      empty="This volume has no open conflicts."
      rowKey={(conflict) => conflict.id}
      sort={{ Path: "path" }}
      columns={{
        Path: (conflict) => <span className="text">{conflict.path}</span>,
        Winner: (conflict) => describe(conflict.winner),
        Loser: (conflict) => describe(conflict.loser),
        "": ({ id, path, winner, loser }) => (
          <Operation
            route="POST /volumes/{volume}/conflicts/resolve"
            at={volume}
            given={{ id }}
            current={{ keep: loser.kept_as ? "both" : "winner" }}
            narrow={loser.kept_as ? {} : { keep: { choices: ["winner", "loser"] } }}
            verb="Resolve"
            title={path}
          >
            <p>
              <strong>Winner</strong>, in place now: {describe(winner)}
            </p>
            <p>
              <strong>Loser</strong>: {describe(loser)}
            </p>
            <p>This holds for all sites. A version that is not kept goes to the trash, if the volume has one.</p>
          </Operation>
        ),
      }}
    />
  );
}
