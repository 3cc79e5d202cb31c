import { request, type Schema } from "../api";
import { Action, Input, Select, type Values } from "../form";
import { count, parseSize, size } from "../format";
import { List } from "../table";
import { Usage } from "../widgets";

function setQuota({ volume = "", kind, id, bytes, inodes }: Values) {
  const limits = { limit_bytes: bytes && parseSize(bytes), limit_inodes: inodes && Number(inodes) };
  return request("PATCH", `/volumes/${encodeURIComponent(volume)}/quota`, { kind, id, ...limits });
}

function subject({ kind, id }: Schema["Quota"]): string {
  if (kind === "volume") return "whole volume";
  return `${kind} ${kind === "directory" ? BigInt(id).toString(16) : id}`;
}

function LimitFields({ quota }: { quota?: Schema["Quota"] }) {
  return (
    <>
      <p>Writes beyond a limit fail. 0 removes a limit, and an empty field keeps it.</p>
      <Input label="Space (such as 500 GiB)" name="bytes" placeholder={quota && size(quota.limit_bytes)} />
      <Input label="Inodes" name="inodes" type="number" min={0} placeholder={quota && count(quota.limit_inodes)} />
    </>
  );
}

function EditQuota({ quota }: { quota: Schema["Quota"] }) {
  const { volume_name: volume, kind, id } = quota;
  return (
    <Action
      needs="operator"
      label="Limit"
      verb="Save"
      title={`${volume}: ${subject(quota)}`}
      submit={(values) => setQuota({ ...values, volume, kind, id })}
    >
      <LimitFields quota={quota} />
    </Action>
  );
}

export function Quotas() {
  const create = (
    <Action needs="operator" primary label="New quota" verb="Save" title="New quota" submit={setQuota}>
      <Input label="Volume" name="volume" defaultValue="default" required />
      <Select label="Applies to" name="kind" options={["user", "group", "volume"]} />
      <Input label="UID or GID" name="id" type="number" min={0} />
      <LimitFields />
    </Action>
  );
  return (
    <List<Schema["Quota"]>
      title="Who uses the space"
      path="/quotas"
      tools={create}
      rowKey={(quota) => `${quota.volume_name} ${subject(quota)}`}
      columns={{
        Volume: (quota) => quota.volume_name,
        Owner: subject,
        Space: (quota) => <Usage used={quota.bytes} total={quota.limit_bytes} />,
        "Soft limit": (quota) => (quota.soft_bytes ? size(quota.soft_bytes) : "–"),
        Inodes: (quota) => count(quota.inodes) + (quota.limit_inodes ? ` of ${count(quota.limit_inodes)}` : ""),
        "": (quota) => quota.kind !== "directory" && <EditQuota quota={quota} />,
      }}
    />
  );
}
