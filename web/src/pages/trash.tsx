import { type Page, type Schema, usePoll, volumePath } from "../api";
import { count, size, userOf } from "../format";
import { Operation } from "../operation";
import { List } from "../table";
import { Time } from "../widgets";

function TrashPlan({ path }: { path: string }) {
  const total = usePoll<Page<Schema["TrashEntry"]>>(`${path}?limit=0`).data?.total;
  return (
    <p>
      This permanently deletes up to <strong>{total === undefined ? "…" : count(total)}</strong> files and directories
      of all users.
    </p>
  );
}

export function Trash({ volume: { name: volume } }: { volume: Schema["Volume"] }) {
  const path = `${volumePath(volume)}/trash`;
  const empty = (
    <Operation<Schema["Message"]>
      route="POST /volumes/{volume}/trash/empty"
      at={volume}
      label="Empty trash"
      verb="Delete"
      title={`Empty the trash of ${volume}`}
      confirm={volume}
      done={({ message }) => <p>Done: {message}.</p>}
    >
      <TrashPlan path={path} />
    </Operation>
  );
  return (
    <List<Schema["TrashEntry"]>
      title="Deleted files"
      path={path}
      tools={empty}
      empty="The trash is empty."
      rowKey={(entry) => `${entry.id} ${entry.removed}`}
      sort={{ Path: "path", Size: "bytes", User: "uid", Deleted: "removed" }}
      columns={{
        Path: (entry) => <span className="text">{entry.path + (entry.directory ? "/" : "")}</span>,
        Size: (entry) => (entry.directory ? "–" : size(entry.bytes)),
        User: userOf,
        Deleted: (entry) => <Time at={entry.removed} />,
        "": (entry) => (
          <Operation
            route="POST /volumes/{volume}/trash/restore"
            at={volume}
            given={{ id: entry.id }}
            only={["to"]}
            labels={{ to: "Restore as" }}
            verb="Restore"
            title={`Restore ${entry.path}`}
          >
            <p>
              {entry.directory && "The newest version of everything in it is restored. "}Existing files are never
              overwritten.
            </p>
          </Operation>
        ),
      }}
    />
  );
}
