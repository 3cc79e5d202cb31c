import { useState } from "react";
import { type Page, request, type Schema, usePoll } from "../api";
import { Action, Input } from "../form";
import { dateTime, size } from "../format";
import { List } from "../table";

export function Trash() {
  const [volume, setVolume] = useState("default");
  const volumes = usePoll<Page<Schema["Volume"]>>("/volumes?limit=1000").data?.items;
  const path = `/volumes/${encodeURIComponent(volume)}/trash`;
  const chooser = (
    <select aria-label="Volume" value={volume} onChange={(event) => setVolume(event.target.value)}>
      {volumes?.map(({ id, name }) => (
        <option key={id}>{name}</option>
      ))}
    </select>
  );
  return (
    <List<Schema["TrashEntry"]>
      key={volume}
      title="Deleted files"
      path={path}
      tools={chooser}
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
