// The page of one volume.
import { type ComponentType, useContext } from "react";
import { OperationsContext, type Page, type Schema, useAll, useMay, useOperations, usePoll, volumePath } from "../api";
import { useChoose } from "../chosen-volume";
import { labelOf } from "../fields/field";
import { policyOf } from "../fields/policy";
import { asOptions } from "../form";
import { count, dateTime, latency, size, throughput } from "../format";
import { joinInstructions } from "../join-token";
import { Operation } from "../operation";
import { go, linkTo, useRoute } from "../route";
import { Card, Copyable, Dropdown, Facts, Limit, Pending, Stat, Tabs } from "../widgets";
import { VolumeAudit } from "./audit";
import { BucketList } from "./buckets";
import { Changes } from "./changes";
import { Mounts } from "./clients";
import { Conflicts } from "./conflicts";
import { EventList } from "./events";
import { ExportList } from "./exports";
import { VolumeLocks } from "./locks";
import { EditVolumeQuota, VolumeQuotas } from "./quotas";
import { Search } from "./search";
import { Pairs } from "./sites";
import { Snapshots } from "./snapshots";
import { Trash } from "./trash";
import { DeleteVolume, EditPolicies, Flags, type Volume } from "./volumes";

type Props = { volume: Volume };

function Load({ volume }: Props) {
  const { data } = usePoll<Schema["Load"]>("/load", 3);
  const row = data?.volumes.find(({ name }) => name === volume.name);
  return (
    <Stat title="Operations per second" value={row ? count(row.operations_per_second) : "–"}>
      {row
        ? `${throughput(row.read_bytes_per_second)} read, ${throughput(row.written_bytes_per_second)} written, ${latency(row.mean_latency_seconds)}`
        : "Not among the busiest volumes"}
    </Stat>
  );
}

function Figures({ volume }: Props) {
  const snapshots = usePoll<Page<Schema["Snapshot"]>>(`${volumePath(volume.name)}/snapshots?limit=1`, 30).data;
  const newest = snapshots?.items[0];
  return (
    <div className="stats">
      <Stat title="Used" value={size(volume.bytes)}>
        <Limit used={volume.bytes} limit={volume.limit_bytes} format={size} />
      </Stat>
      <Stat title="Inodes" value={count(volume.inodes)}>
        Files, directories and links
      </Stat>
      <Stat title="Snapshots" value={snapshots ? count(snapshots.total) : "–"}>
        {newest && `Newest ${dateTime(newest.created)}`}
      </Stat>
      {useMay("GET /load") && <Load volume={volume} />}
    </div>
  );
}

function Policies({ volume }: Props) {
  const { policies } = useContext(OperationsContext);
  const facts = policies.map((policy) => [labelOf(policy.key), policyOf(volume, policy)]).filter(([, value]) => value);
  return (
    <Card title="Policies" tools={<EditPolicies volume={volume} />}>
      <Facts facts={{ ...Object.fromEntries(facts), Created: dateTime(volume.created) }} />
    </Card>
  );
}

function MountCommand({ volume: { name } }: Props) {
  const nodes = usePoll<Page<Schema["Node"]>>(useMay("GET /nodes") ? "/nodes" : null).data?.items;
  const source = `${nodes?.find(({ state }) => state === "up")?.address ?? "NODE:7700"}/${name}`;
  const enroll = (
    <Operation<Schema["NewToken"]>
      route="POST /volumes/{volume}/client-tokens"
      at={name}
      label="Enroll a client"
      verb="Create token"
      title={`Enroll a client of ${name}`}
      done={(token) => joinInstructions("enroll", token)}
    >
      <p>The machine can mount only this volume.</p>
    </Operation>
  );
  return (
    <Card title="Mount" tools={enroll}>
      <p className="muted">On a node or an enrolled client:</p>
      <Copyable text={`claudefs mount ${source} /mnt/${name}`} />
      <p className="muted">
        At boot, in <code>/etc/fstab</code>:
      </p>
      <Copyable text={`${source} /mnt/${name} claudefs _netdev,nofail,x-systemd.mount-timeout=60s 0 0`} />
    </Card>
  );
}

function Summary({ volume }: Props) {
  return (
    <>
      <Figures volume={volume} />
      <div className="columns">
        <Policies volume={volume} />
        <MountCommand volume={volume} />
      </div>
      {useMay("GET /events") && <EventList volume={volume.name} />}
    </>
  );
}

function Access({ volume: { name } }: Props) {
  return (
    <>
      <Mounts volume={name} />
      <ExportList volume={name} />
      <BucketList volume={name} />
    </>
  );
}

function Replication({ volume }: Props) {
  return (
    <>
      <Pairs volume={volume.name} />
      {useMay("GET /volumes/{volume}/conflicts") && <Conflicts volume={volume} />}
    </>
  );
}

export const volumeTabs: { path: string; title: string; View: ComponentType<Props>; needs: string[] }[] = [
  { path: "", title: "Summary", View: Summary, needs: ["GET /volumes"] },
  { path: "quotas", title: "Quotas", View: VolumeQuotas, needs: ["GET /quotas", "GET /volumes/{volume}/directories"] },
  { path: "snapshots", title: "Snapshots", View: Snapshots, needs: ["GET /volumes/{volume}/snapshots"] },
  { path: "trash", title: "Trash", View: Trash, needs: ["GET /volumes/{volume}/trash"] },
  { path: "access", title: "Mounts and exports", View: Access, needs: ["GET /mounts"] },
  { path: "locks", title: "Locks", View: VolumeLocks, needs: ["GET /volumes/{volume}/locks"] },
  { path: "conflicts", title: "Replication", View: Replication, needs: ["GET /sites"] },
  { path: "search", title: "Search", View: Search, needs: ["GET /volumes/{volume}/search"] },
  { path: "changes", title: "Change feed", View: Changes, needs: ["GET /volumes/{volume}/consumers"] },
  { path: "audit", title: "File audit", View: VolumeAudit, needs: ["GET /volumes/{volume}/audit"] },
];

export function VolumePage({ name }: { name: string }) {
  const [, , path] = useRoute();
  const find = useOperations();
  const { data, error } = useAll<Volume>("/volumes", 15);
  const volumes = data?.filter(({ state }) => state === "active");
  const volume = volumes?.find((each) => each.name === name);
  useChoose(volumes && (volume ? name : ""));
  if (!volumes) return <Pending error={error} />;
  if (!volume) return <p className="card empty">There is no volume {name}.</p>;
  const tabs = volumeTabs.filter(({ needs }) => needs.some((route) => find(route).allowed));
  const tab = tabs.find((each) => each.path === path) ?? (tabs[0] as (typeof tabs)[0]);
  const names = asOptions(volumes.map((each) => each.name));
  return (
    <>
      <header>
        <Dropdown label="Volume" options={names} value={name} onChange={(other) => go("volumes", other, tab.path)} />
        <Flags volume={volume} />
        <div className="tools">
          <EditVolumeQuota volume={volume} />
          <DeleteVolume volume={volume} label="Delete volume" done={() => go("volumes")} />
        </div>
      </header>
      <Tabs
        tabs={tabs.map((each) => ({
          title: each.title,
          href: linkTo("volumes", name, each.path),
          current: each === tab,
        }))}
      />
      <tab.View key={volume.id} volume={volume} />
    </>
  );
}
