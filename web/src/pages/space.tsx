import { useState } from "react";
import { type Page, type Schema, useMay, usePoll, volumePath } from "../api";
import { size } from "../format";
import { linkTo } from "../route";
import { type Tile, Treemap } from "../treemap";
import { Card, Pending } from "../widgets";

type Grouping = "users" | "groups" | "directories";

function volumeTile(volume: Schema["VolumeSpace"], by: Grouping): Tile {
  const owners = by === "directories" ? [] : volume[by];
  const children = owners.map(({ name, user_name, group_name, bytes }) => ({
    name: user_name ?? group_name ?? `${by === "users" ? "uid" : "gid"} ${name}`,
    bytes,
  }));
  return { name: volume.name, bytes: volume.bytes, children };
}

// A directory's usage includes that of the quota directories below it.
function directoryTiles(quotas: Schema["Quota"][]): Tile[] {
  const tiles = quotas.flatMap(({ path, bytes }) => (path ? [{ name: path, bytes, children: [] as Tile[] }] : []));
  const byPath = new Map(tiles.map((tile) => [tile.name, tile]));
  const top: Tile[] = [];
  for (const tile of tiles) {
    let above = tile.name;
    do above = above.slice(0, above.lastIndexOf("/"));
    while (above && !byPath.has(above));
    (byPath.get(above)?.children ?? top).push(tile);
  }
  return top;
}

function Directories({ volume }: { volume: Schema["VolumeSpace"] }) {
  const { data, error } = usePoll<Page<Schema["Quota"]>>(`${volumePath(volume.name)}/directories`);
  if (!data) return <Pending error={error} />;
  if (data.total === 0)
    return <p className="empty">Usage is counted for directories with a quota, and this volume has none.</p>;
  return <Treemap root={{ ...volume, children: directoryTiles(data.items) }} />;
}

export function Space() {
  const { data, error } = usePoll<Schema["SpaceMap"]>("/space", 30);
  const [chosen, choose] = useState("");
  const [by, setBy] = useState<Grouping>("users");
  const groupings = useMay("GET /volumes/{volume}/directories")
    ? ["users", "groups", "directories"]
    : ["users", "groups"];
  if (!data) return <Pending error={error} />;
  const volume = data.volumes.find(({ name }) => name === chosen);
  const children = data.volumes.map((each) => ({ ...volumeTile(each, by), open: () => choose(each.name) }));
  const tools = (
    <>
      <select aria-label="Volume" value={chosen} onChange={(event) => choose(event.target.value)}>
        <option value="">All volumes</option>
        {data.volumes.map(({ name }) => (
          <option key={name}>{name}</option>
        ))}
      </select>
      <select aria-label="Divide by" value={by} onChange={(event) => setBy(event.target.value as Grouping)}>
        {groupings.map((name) => (
          <option key={name} value={name}>
            By {name}
          </option>
        ))}
      </select>
    </>
  );
  return (
    <Card title={`${size((volume ?? data).bytes)} of file data`} tools={tools}>
      {volume && by === "directories" ? (
        <Directories key={chosen} volume={volume} />
      ) : (
        <Treemap root={volume ? volumeTile(volume, by) : { name: "", bytes: data.bytes, children }} />
      )}
      <p className="muted">
        Sizes are those that quotas count, before deduplication and compression.{" "}
        {volume ? <a href={linkTo("volumes", volume.name)}>Open the volume's page</a> : "Select a volume to open it."}
      </p>
    </Card>
  );
}
