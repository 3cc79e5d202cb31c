import { useState } from "react";
import { type Schema, useAll, useMay, volumePath, withQuery } from "../api";
import { count, size } from "../format";
import { type Arguments, Operation } from "../operation";
import { type Layout, List, Sublist } from "../table";
import { Card, Segments, Usage, VolumeLink } from "../widgets";
import type { Volume } from "./volumes";

type Quota = Schema["Quota"];

const route = "PATCH /volumes/{volume}/quota";
const limits = ["limit_bytes", "limit_inodes"];

export const hasLimit = (quota: Quota) =>
  quota.limits_from === "own" && (quota.limit_bytes || quota.limit_inodes || quota.soft_bytes || quota.soft_inodes);

const defaults: Record<string, string> = { "default-user": "each user", "default-group": "each group" };

export function subjectOfQuota({ kind, id, path, user_name, group_name }: Quota): string {
  if (kind === "volume") return "whole volume";
  if (kind in defaults) return `${defaults[kind]} by default`;
  if (kind === "directory") return path || `directory with inode ${id}`;
  const name = user_name ?? group_name;
  return name ? `${name} (${id})` : `${kind === "user" ? "uid" : "gid"} ${id}`;
}

interface EditProps {
  volume: string;
  given: Arguments;
  current: object;
  title: string;
  label?: string;
  isPartial?: boolean; // `current` lacks some limits
}

function EditLimits({ volume, label = "Limit", isPartial, ...rest }: EditProps) {
  return (
    <Operation {...rest} route={route} at={volume} label={label} verb="Save" first={limits}>
      <p>
        Writes beyond a limit fail.{" "}
        {isPartial ? "Those that you do not change stay." : "An empty field means no limit."}
      </p>
    </Operation>
  );
}

function EditQuota({ quota }: { quota: Quota }) {
  const { volume_name: volume, kind, id, path } = quota;
  if (kind === "directory" && !path) return null;
  const given = { kind, path, id: kind === "user" || kind === "group" ? id : undefined };
  return <EditLimits volume={volume} given={given} current={quota} title={`${volume}: ${subjectOfQuota(quota)}`} />;
}

// The list of volumes has only the space limit, and a tenant's users cannot list the others.
export function EditVolumeQuota({ volume }: { volume: Volume }) {
  const mayList = useMay("GET /quotas");
  const quotas = useAll<Quota>(mayList ? withQuery("/quotas", { kind: "volume", q: volume.name }) : null).data;
  if (mayList && !quotas) return null;
  return (
    <EditLimits
      volume={volume.name}
      given={{ kind: "volume", id: undefined, path: undefined }}
      current={quotas?.find(({ volume_name }) => volume_name === volume.name) ?? volume}
      isPartial={!mayList}
      label="Set quota"
      title={`Quota of ${volume.name}`}
    />
  );
}

function NewQuota({ volume, kind }: { volume?: string; kind: string }) {
  const asked = kind === "directory" ? "path" : kind === "user" || kind === "group" ? "id" : "";
  const { [asked]: _, ...given }: Arguments = { kind, id: undefined, path: undefined };
  return (
    <Operation
      route={route}
      at={volume}
      given={given}
      narrow={{ [asked]: { required: true } }}
      first={[asked, ...limits]}
      labels={{ id: kind === "user" ? "User name or UID" : "Group name or GID", path: "Directory" }}
      creates
      primary
      label="New quota"
      verb="Save"
      title={`New ${kind.replace("-", " ")} quota`}
    >
      <p>Writes beyond a limit fail.</p>
    </Operation>
  );
}

const layout: Layout<Quota> = {
  rowKey: (quota) => `${quota.volume_name} ${quota.kind} ${quota.id}`,
  sort: { Volume: "volume_name", Space: "bytes", "Soft limit": "soft_bytes", Inodes: "inodes" },
  columns: {
    "Applies to": (quota) => (
      <span className="text">
        {subjectOfQuota(quota)}
        {quota.limits_from === "default" && <span className="muted"> · default limits</span>}
      </span>
    ),
    Space: (quota) => {
      if (quota.kind in defaults) return quota.limit_bytes ? size(quota.limit_bytes) : "–";
      return <Usage used={quota.bytes} total={quota.limit_bytes} />;
    },
    "Soft limit": ({ soft_bytes, soft_inodes }) =>
      [soft_bytes && size(soft_bytes), soft_inodes && `${count(soft_inodes)} inodes`].filter(Boolean).join(", ") || "–",
    Inodes: (quota) => {
      if (quota.kind in defaults) return quota.limit_inodes ? count(quota.limit_inodes) : "–";
      return count(quota.inodes) + (quota.limit_inodes ? ` of ${count(quota.limit_inodes)}` : "");
    },
    "": (quota) => <EditQuota quota={quota} />,
  },
};

export function Quotas() {
  const [kind, setKind] = useState("volume");
  const kinds = {
    volume: "Volumes",
    user: "Users",
    group: "Groups",
    directory: "Directories",
    "default-user": "User defaults",
    "default-group": "Group defaults",
  };
  const withPaths = useMay("GET /volumes/{volume}/directories");
  return (
    <>
      <Segments label="Kind" options={kinds} value={kind} onChange={setKind} />
      <List
        {...layout}
        key={kind}
        title="Usage and limits"
        path={`/quotas?kind=${kind}`}
        tools={<NewQuota kind={kind} />}
        empty={kind === "directory" ? "No directory has a quota." : kind in defaults ? "No volume has one." : undefined}
        columns={{ Volume: (quota) => <VolumeLink name={quota.volume_name} tab="quotas" />, ...layout.columns }}
      />
      {kind === "directory" && !withPaths && <p className="muted">Only operators and administrators see paths.</p>}
    </>
  );
}

function OwnerQuotas({ volume, kind, title }: Record<"volume" | "kind" | "title", string>) {
  return (
    <Sublist
      {...layout}
      title={title}
      path={withQuery("/quotas", { kind, q: volume })}
      where={(quota) => quota.volume_name === volume}
      tools={<NewQuota volume={volume} kind={kind} />}
    />
  );
}

export function VolumeQuotas({ volume: { name } }: { volume: Volume }) {
  const withPaths = useMay("GET /volumes/{volume}/directories");
  const mayList = useMay("GET /quotas");
  return (
    <>
      {withPaths ? (
        <List
          {...layout}
          title="Directories"
          path={`${volumePath(name)}/directories`}
          filter={false}
          tools={<NewQuota volume={name} kind="directory" />}
          empty="No directory here has a quota."
        />
      ) : (
        <OwnerQuotas volume={name} kind="directory" title="Directories" />
      )}
      {(["user", "group"] as const).map((kind) => {
        const title = kind === "user" ? "Users" : "Groups";
        if (mayList) return <OwnerQuotas key={kind} volume={name} kind={kind} title={title} />;
        return (
          <Card key={kind} title={title} tools={<NewQuota volume={name} kind={kind} />}>
            <p className="muted">
              <code>claudefs quota report</code> in a mount lists their usage.
            </p>
          </Card>
        );
      })}
    </>
  );
}
