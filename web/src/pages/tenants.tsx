import { type Schema, useAll, useTenant, withQuery } from "../api";
import { Dependent, Dependents } from "../dependents";
import { count, plural, size } from "../format";
import { Operation } from "../operation";
import { linkTo } from "../route";
import { List, Table } from "../table";
import { Card, Limit, Pending, Stat, Usage, VolumeLink } from "../widgets";
import { DependentTokens } from "./api-tokens";
import { DependentRule } from "./qos";

type Tenant = Schema["Tenant"];

const inodesOf = ({ inodes, limit_inodes: limit }: Schema["TenantUsage"]) =>
  count(inodes) + (limit ? ` of ${count(limit)}` : "");

function EditQuota({ tenant }: { tenant: Tenant }) {
  return (
    <Operation
      route="PATCH /tenants/{tenant}"
      at={tenant.name}
      current={tenant}
      label="Limit"
      verb="Save"
      title={`Quota of ${tenant.name}`}
    >
      <p>Writes beyond a limit fail in all of its volumes. An empty field means no limit.</p>
    </Operation>
  );
}

function DeleteTenant({ tenant: { name, volumes } }: { tenant: Tenant }) {
  return (
    <Operation route="DELETE /tenants/{tenant}" at={name} verb="Delete" title={`Delete ${name}`} confirm={name}>
      {volumes.length > 0 && <p className="notice warn">Delete its {plural(volumes.length, "volume")} first.</p>}
      <Dependents title="These are deleted with it:">
        <li>its quota</li>
        <DependentRule scope="tenant" name={name} />
      </Dependents>
      <Dependents title="These lose access, even if you create the tenant again:">
        <Dependent<Schema["User"]>
          noun="user"
          path="/users"
          where={({ tenant }) => tenant === name}
          name={(user) => user.name}
        />
        <DependentTokens where={({ tenant }) => tenant === name} />
      </Dependents>
    </Operation>
  );
}

export function Tenants() {
  const create = (
    <Operation route="POST /tenants" primary label="New tenant" verb="Create" title="New tenant">
      <p>The quota covers all volumes that you then create for this tenant.</p>
    </Operation>
  );
  return (
    <List<Tenant>
      title="All tenants"
      path="/tenants"
      refresh={15}
      tools={create}
      empty="There are no tenants. A tenant is a group of volumes with its own quota, key and administrators."
      rowKey={(tenant) => tenant.name}
      sort={{ Name: "name", Used: "bytes", "Snapshot space": "snapshot_bytes", Inodes: "inodes" }}
      columns={{
        Name: ({ name }) => (
          <strong>
            <a href={linkTo("tenants", name)}>{name}</a>
          </strong>
        ),
        Used: (tenant) => <Usage used={tenant.bytes} total={tenant.limit_bytes ?? 0} />,
        "Snapshot space": (tenant) => <Usage used={tenant.snapshot_bytes} total={tenant.limit_snapshot_bytes ?? 0} />,
        Inodes: inodesOf,
        Volumes: (tenant) => count(tenant.volumes.length),
        "": (tenant) => (
          <>
            <EditQuota tenant={tenant} />
            <DeleteTenant tenant={tenant} />
          </>
        ),
      }}
    />
  );
}

export function TenantPage({ name }: { name: string }) {
  const { data, error } = useAll<Tenant>(withQuery("/tenants", { q: name }), 15);
  if (!data) return <Pending error={error} />;
  const tenant = data.find((each) => each.name === name);
  if (!tenant) return <p className="card empty">There is no tenant {name}.</p>;
  return (
    <>
      <div className="stats">
        <Stat title="Used" value={size(tenant.bytes)}>
          <Limit used={tenant.bytes} limit={tenant.limit_bytes} format={size} />
        </Stat>
        <Stat title="Snapshot space" value={size(tenant.snapshot_bytes)}>
          <Limit used={tenant.snapshot_bytes} limit={tenant.limit_snapshot_bytes} format={size} />
        </Stat>
        <Stat title="Inodes" value={count(tenant.inodes)}>
          <Limit used={tenant.inodes} limit={tenant.limit_inodes} format={count} />
        </Stat>
      </div>
      <Card title={plural(tenant.volumes.length, "volume")} tools={<EditQuota tenant={tenant} />}>
        <Table
          rows={tenant.volumes}
          rowKey={(volume) => volume.name}
          empty="This tenant has no volumes yet."
          sort={{ Volume: "name", Used: "bytes", Inodes: "inodes" }}
          columns={{
            Volume: (volume) => <VolumeLink name={volume.name} />,
            Used: (volume) => <Usage used={volume.bytes} total={volume.limit_bytes ?? 0} />,
            Inodes: inodesOf,
          }}
        />
      </Card>
    </>
  );
}

export const OwnTenant = () => <TenantPage name={useTenant() ?? ""} />;
