import { useState } from "react";
import { type Page, request, type Schema, usePoll } from "../api";
import { Action, Confirm, Input, type Values } from "../form";
import { count, dateTime, size } from "../format";
import { List } from "../table";
import { useInitialVolume, VolumeChooser } from "../volume-chooser";

function TrashPlan({ path }: { path: string }) {
  const total = usePoll<Page<Schema["TrashEntry"]>>(`${path}?limit=0`).data?.total;
  return (
    <p>
      This permanently deletes up to <strong>{total === undefined ? "…" : count(total)}</strong> files and directories
      of all users.
    </p>
  );
}

export function Trash() {
  const [volume, setVolume] = useState(useInitialVolume());
  const path = `/volumes/${encodeURIComponent(volume)}/trash`;
  async function empty({ older_than }: Values) {
    return <p>Done: {(await request<Schema["Message"]>("POST", `${path}/empty`, { older_than })).message}.</p>;
  }
  const tools = (
    <>
      <VolumeChooser value={volume} onChange={setVolume} />
      <Action
        needs="admin"
        danger
        label="Empty trash"
        verb="Delete"
        title={`Empty the trash of ${volume}`}
        submit={empty}
      >
        <TrashPlan path={path} />
        <Input label="Only entries older than (such as 12h or 7d)" name="older_than" />
        <Confirm word={volume} />
      </Action>
    </>
  );
  return (
    <List<Schema["TrashEntry"]>
      key={volume}
      title="Deleted files"
      path={path}
      tools={tools}
      rowKey={(entry) => `${entry.id} ${entry.removed}`}
      columns={{
        Path: (entry) => <span className="text">{entry.path + (entry.directory ? "/" : "")}</span>,
        Size: (entry) => (entry.directory ? "–" : size(entry.bytes)),
        UID: (entry) => entry.uid,
        Deleted: (entry) => dateTime(entry.removed),
        "": (entry) => (
          <Action
            needs="admin"
            verb="Restore"
            title={`Restore ${entry.path}`}
            submit={({ to }) => request("POST", `${path}/restore`, { id: entry.id, to })}
          >
            <p>
              {entry.directory && "The newest version of everything in it is restored. "}Existing files are never
              overwritten.
            </p>
            <Input label="Restore as" name="to" placeholder={entry.path} />
          </Action>
        ),
      }}
    />
  );
}
