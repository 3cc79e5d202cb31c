import { useContext } from "react";
import { OperationsContext, request, type Schema, useOperations, useTenant, volumePath, withQuery } from "../api";
import { Dependent, Dependents } from "../dependents";
import { policyOf } from "../fields/policy";
import { count, size } from "../format";
import { type Arguments, Operation } from "../operation";
import { List } from "../table";
import { Usage, VolumeLink } from "../widgets";
import { DependentRule } from "./qos";
import { hasLimit, subjectOfQuota } from "./quotas";

export type Volume = Schema["VolumeUsage"];

const s3Catalog = "claudefs.s3";
// These sessions last for one request, such as the dialog's own for the snapshots.
const internalSessions = ["claudefs web", "claudefs server"];

// What sets a volume apart. Those that delete, lock or expose files are warnings.
export function Flags({ volume }: { volume: Volume }) {
  const retention = volume.retention?.split(":")[0];
  const warnings = [
    volume.state !== "active" && volume.state,
    volume.name === s3Catalog && "S3 buckets and keys",
    volume.cache && `cache ${volume.cache}`,
    retention && retention !== "off" && (retention === "on" ? "retention" : `${retention} retention`),
    volume.encryption === "off" && "not encrypted",
    volume.trash === "off" && "no trash",
  ];
  const notes = [
    volume.audit && "audited",
    volume.snapshots && "scheduled snapshots",
    volume.index && "indexed",
    volume.tier === "tiered" && "tiered",
  ];
  const badges = (texts: unknown[], tone: string) =>
    texts.filter(Boolean).map((text) => <span key={`${text}`} className={`badge ${tone}`}>{`${text}`}</span>);
  return (
    <span className="flags">
      {badges(warnings, "warn")}
      {badges(notes, "plain")}
    </span>
  );
}

// Policies that lock or delete files need a typed confirmation when they are set.
export function riskOf(values: Arguments, before: Schema["Policy"] = {}): { word: string; text: string } | undefined {
  const isSet = (key: "retention" | "cache" | "ttl") =>
    !!values[key] && values[key] !== "off" && values[key] !== before[key];
  if (isSet("retention") && `${values.retention}`.startsWith("compliance"))
    return { word: "compliance", text: "Every new file will be locked for the whole period. Nobody can undo that." };
  if (isSet("retention"))
    return {
      word: "retention",
      text: "Every user of the volume can then make files undeletable, up to the longest retention.",
    };
  if (isSet("cache") || isSet("ttl"))
    return { word: "cache", text: "A cache volume deletes files by itself, the least recently used first." };
}

export const Risk = ({ risk }: { risk: ReturnType<typeof riskOf> }) =>
  risk ? <p className="notice warn">{risk.text}</p> : null;
const commonPolicies = ["tenant", "ec", "compression", "encryption", "trash", "snapshots", "tier"];

export function EditPolicies({ volume }: { volume: Volume }) {
  const { policies } = useContext(OperationsContext);
  // A volume is a cache from its creation or never.
  const keys = policies.map(({ key }) => key).filter((key) => volume.cache || (key !== "cache" && key !== "ttl"));
  return (
    <Operation
      route="PATCH /volumes/{volume}"
      at={volume.name}
      wide
      label="Edit"
      verb="Save"
      title={`Policies of ${volume.name}`}
      current={Object.fromEntries(policies.map((policy) => [policy.key, policyOf(volume, policy)]))}
      only={keys}
      first={commonPolicies}
      confirm={(values) => riskOf(values, volume)?.word}
      caution={(values) => <Risk risk={riskOf(values, volume)} />}
    >
      <p>Mounts follow within seconds. Shortening the trash period deletes older entries for good.</p>
    </Operation>
  );
}

function VolumeDependents({ name }: { name: string }) {
  const find = useOperations();
  const list = (route: string, query = {}) => ({
    path: withQuery(route.replace("/volumes/{volume}", volumePath(name)), query),
    allowed: find(`GET ${route}`).allowed,
  });
  const isHere = ({ volume }: { volume: string }) => volume === name;
  const nameOf = (each: { name: string }) => each.name;
  return (
    <>
      <Dependents title="These are deleted with it:">
        <li>its trash, and its unused site tokens</li>
        <Dependent noun="snapshot" {...list("/volumes/{volume}/snapshots")} name={nameOf} />
        <Dependent<Schema["Export"]>
          noun="NFS export"
          {...list("/exports")}
          where={({ path }) => path.split("/")[1] === name}
          name={({ path }) => path}
        />
        <Dependent<Schema["Quota"]>
          noun="quota"
          {...list("/quotas", { q: name })}
          where={(quota) => quota.volume_name === name && hasLimit(quota)}
          name={subjectOfQuota}
        />
        <DependentRule scope="volume" name={name} />
        <Dependent noun="change feed consumer" {...list("/volumes/{volume}/consumers")} name={nameOf} />
      </Dependents>
      <Dependents title="These stop working:">
        <Dependent<Schema["Bucket"]> noun="S3 bucket" {...list("/s3/buckets")} where={isHere} name={nameOf} />
        <Dependent<Schema["Mount"]>
          noun="mount"
          {...list("/mounts")}
          where={(session) => isHere(session) && !internalSessions.includes(session.mount)}
          name={({ mount }) => mount}
        />
      </Dependents>
    </>
  );
}

export function DeleteVolume({ volume, label, done }: { volume: Volume; label?: string; done?: () => void }) {
  return (
    <Operation
      route="DELETE /volumes/{volume}"
      at={volume.name}
      given={{ purge: true }}
      only={[]}
      label={label}
      verb="Delete"
      title={`Delete ${volume.name}`}
      confirm={volume.name}
      done={done}
    >
      <p>
        This permanently deletes <strong>{size(volume.bytes)}</strong> in {count(volume.inodes)} files and directories.
      </p>
      <VolumeDependents name={volume.name} />
      {volume.name === s3Catalog && <p className="notice warn">This removes all S3 buckets and access keys.</p>}
    </Operation>
  );
}

function NewVolume() {
  const limit = useOperations()("PATCH /volumes/{volume}/quota").arguments.filter(({ name }) => name === "limit_bytes");
  async function setQuota({ name }: Schema["Volume"], { limit_bytes }: Arguments) {
    if (!limit_bytes) return;
    try {
      await request("PATCH", `${volumePath(name)}/quota`, { kind: "volume", limit_bytes });
    } catch (failure) {
      return <p className="notice warn">{`${name} was created, but has no quota: ${(failure as Error).message}`}</p>;
    }
  }
  return (
    <Operation
      route="POST /volumes"
      primary
      wide
      label="New volume"
      verb="Create"
      title="New volume"
      first={["limit_bytes", ...commonPolicies]}
      confirm={(values) => riskOf(values)?.word}
      caution={(values) => <Risk risk={riskOf(values)} />}
      extra={limit}
      done={setQuota}
    />
  );
}

export function Volumes() {
  const ownTenant = useTenant();
  return (
    <List<Volume>
      title="All volumes"
      path="/volumes"
      refresh={15}
      tools={<NewVolume />}
      empty="There are no volumes yet."
      rowKey={(volume) => volume.id}
      sort={{ Name: "name", Tenant: "tenant", Used: "bytes", Inodes: "inodes" }}
      columns={{
        Name: (volume) => (
          <strong>{volume.state === "active" ? <VolumeLink name={volume.name} /> : volume.name}</strong>
        ),
        ...(!ownTenant && { Tenant: (volume) => volume.tenant || "–" }),
        Used: (volume) => <Usage used={volume.bytes} total={volume.limit_bytes} />,
        Inodes: (volume) => count(volume.inodes),
        "Erasure coding": (volume) => volume.ec,
        Flags: (volume) => <Flags volume={volume} />,
        "": (volume) =>
          volume.state === "active" && (
            <>
              <EditPolicies volume={volume} />
              <DeleteVolume volume={volume} />
            </>
          ),
      }}
    />
  );
}
