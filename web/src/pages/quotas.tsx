import { type ReactNode, useState } from "react";
import { request, type Schema, useHasRole, useTenant } from "../api";
import { Action, Input, More, optionalNumber, Select, type Values } from "../form";
import { count, parseSize, size } from "../format";
import { List } from "../table";
import { useInitialVolume, VolumeChooser } from "../volume-chooser";
import { Usage } from "../widgets";

function setQuota({ volume = "", kind, id, path, bytes, inodes, soft_bytes, soft_inodes, grace_days }: Values) {
  return request("PATCH", `/volumes/${encodeURIComponent(volume)}/quota`, {
    kind,
    ...(kind === "directory" ? { path: path ?? id } : { id }),
    limit_bytes: bytes && parseSize(bytes),
    limit_inodes: optionalNumber(inodes),
    soft_bytes: soft_bytes && parseSize(soft_bytes),
    soft_inodes: optionalNumber(soft_inodes),
    grace_seconds: grace_days && Number(grace_days) * 86_400,
  });
}

function subject({ kind, id, path }: Schema["Quota"]): string {
  if (path) return path;
  if (kind === "volume") return "whole volume";
  return `${kind} ${kind === "directory" ? BigInt(id).toString(16) : id}`;
}

function LimitFields({ quota }: { quota?: Schema["Quota"] }) {
  return (
    <>
      <p>Writes beyond a limit fail. 0 removes a limit, and an empty field keeps it.</p>
      <Input label="Space (such as 500 GiB)" name="bytes" placeholder={quota && size(quota.limit_bytes)} />
      <Input label="Inodes" name="inodes" type="number" min={0} placeholder={quota && count(quota.limit_inodes)} />
      <More>
        <Input label="Soft limit on space" name="soft_bytes" placeholder={quota && size(quota.soft_bytes)} />
        <Input
          label="Soft limit on inodes"
          name="soft_inodes"
          type="number"
          min={0}
          placeholder={quota && count(quota.soft_inodes)}
        />
        <Input label="Grace period in days" name="grace_days" type="number" min={0} />
      </More>
    </>
  );
}

function EditQuota({ quota }: { quota: Schema["Quota"] }) {
  const { volume_name: volume, kind, id, path } = quota;
  return (
    <Action
      needs="operator"
      label="Limit"
      verb="Save"
      title={`${volume}: ${subject(quota)}`}
      submit={(values) => setQuota({ ...values, volume, kind, id, ...(path && { path }) })}
    >
      <LimitFields quota={quota} />
    </Action>
  );
}

const quotaKey = (quota: Schema["Quota"]) => `${quota.volume_name} ${quota.kind} ${quota.id}`;
const usageColumns: Record<string, (quota: Schema["Quota"]) => ReactNode> = {
  Space: (quota) => <Usage used={quota.bytes} total={quota.limit_bytes} />,
  "Soft limit": (quota) => (quota.soft_bytes ? size(quota.soft_bytes) : "–"),
  Inodes: (quota) => count(quota.inodes) + (quota.limit_inodes ? ` of ${count(quota.limit_inodes)}` : ""),
  "": (quota) => (quota.kind !== "directory" || quota.path) && <EditQuota quota={quota} />,
};

const kinds = { volume: "Volumes", user: "Users", group: "Groups", directory: "Directories" };

function NewQuota({ volume }: { volume: string }) {
  return (
    <Action needs="operator" primary label="New quota" verb="Save" title="New quota" submit={setQuota}>
      <Input label="Volume" name="volume" defaultValue={volume} required />
      <Select label="Applies to" name="kind" options={["user", "group", "directory", "volume"]} />
      <Input label="UID, GID or path in the volume" name="id" />
      <LimitFields />
    </Action>
  );
}

export function Quotas() {
  // The other kinds are listed for the whole cluster, which a tenant's users may not see.
  const ownTenant = useTenant();
  const [kind, setKind] = useState(ownTenant ? "directory" : "volume");
  const [volume, setVolume] = useState(useInitialVolume());
  // Paths are looked up for one volume at a time, and viewers may not see them.
  const withPaths = useHasRole("operator") && kind === "directory";
  const path = withPaths ? `/volumes/${encodeURIComponent(volume)}/directories` : `/quotas?kind=${kind}`;
  return (
    <>
      {!ownTenant && (
        <div className="tabs">
          {Object.entries(kinds).map(([name, label]) => (
            <button key={name} type="button" aria-pressed={name === kind} onClick={() => setKind(name)}>
              {label}
            </button>
          ))}
        </div>
      )}
      <List<Schema["Quota"]>
        key={path}
        title={ownTenant ? "Directories, largest first" : "Largest first"}
        path={path}
        tools={
          <>
            {withPaths && <VolumeChooser value={volume} onChange={setVolume} />}
            <NewQuota volume={volume} />
          </>
        }
        filter={!withPaths}
        empty={kind === "directory" ? "No directory here has a quota." : undefined}
        rowKey={quotaKey}
        columns={{
          Volume: (quota) => quota.volume_name,
          "Applies to": (quota) => <span className="text">{subject(quota)}</span>,
          ...usageColumns,
        }}
      />
    </>
  );
}
