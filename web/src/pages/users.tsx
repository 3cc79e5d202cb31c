import { useContext } from "react";
import { request, roles, type Schema, UserContext } from "../api";
import { Dependents } from "../dependents";
import { TenantField } from "../fields/field";
import { Action, asOptions, Input, NewPassword, Select } from "../form";
import { List } from "../table";
import { DependentTokens } from "./api-tokens";

const rights = {
  viewer: "See health, load and usage",
  operator: "Also create volumes, set quotas and service nodes",
  admin: "Everything",
};
const tenantRights = {
  viewer: "See the tenant's usage and rules",
  operator: "Also create its volumes and set their quotas",
  admin: "Manage the tenant's volumes",
};

function UserActions({ user }: { user: Schema["User"] }) {
  const path = `/users/${encodeURIComponent(user.name)}`;
  if (useContext(UserContext).name === user.name) return <span className="muted">you</span>;
  return (
    <>
      <Action label="Edit" verb="Save" title={`Edit ${user.name}`} submit={(values) => request("PATCH", path, values)}>
        <Select label="Role" name="role" options={asOptions(roles)} initial={user.role} />
        <NewPassword required={false} />
      </Action>
      <Action danger verb="Delete" title={`Delete ${user.name}`} submit={() => request("DELETE", path)}>
        <p>Files and audit records stay.</p>
        <Dependents title="These end at once:">
          <li>the user's sessions</li>
          <DependentTokens where={(token) => token.user === user.name} />
        </Dependents>
      </Action>
    </>
  );
}

export function Users() {
  const create = (
    <Action
      primary
      label="New user"
      verb="Create"
      title="New user"
      submit={(values) => request("POST", "/users", values)}
    >
      <Input label="Name" name="name" required />
      <Select label="Role" name="role" options={asOptions(roles)} />
      <TenantField />
      <NewPassword />
    </Action>
  );
  return (
    <List<Schema["User"]>
      title="Who may sign in"
      path="/users"
      tools={create}
      rowKey={(user) => user.name}
      sort={{ Name: "name", Role: "role", Tenant: "tenant" }}
      columns={{
        Name: (user) => <strong>{user.name}</strong>,
        Role: (user) => user.role,
        Tenant: (user) => user.tenant ?? "–",
        Rights: (user) => (user.tenant ? tenantRights : rights)[user.role],
        "": (user) => <UserActions user={user} />,
      }}
    />
  );
}
