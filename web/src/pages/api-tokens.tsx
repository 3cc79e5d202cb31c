import { useContext } from "react";
import { request, roles, type Schema, UserContext, useIsClusterAdmin } from "../api";
import { Dependent } from "../dependents";
import { TenantField } from "../fields/field";
import { Action, asOptions, Input, Select, type Values } from "../form";
import { List } from "../table";
import { Badge, Copyable, Time } from "../widgets";

const lifetimes = { "7d": "7 days", "30d": "30 days", "90d": "90 days", "365d": "1 year", "": "No expiry" };

async function create(values: Values) {
  const { token = "" } = await request<Schema["ApiToken"]>("POST", "/api-tokens", values);
  return (
    <>
      <p>Send this as the bearer token. It is not shown again.</p>
      <Copyable text={token} />
    </>
  );
}

function NewToken() {
  const { role, tenant } = useContext(UserContext);
  return (
    <Action primary label="New token" verb="Create" title="New API token" submit={create}>
      <p>The token acts for your account. It ends when the account is deleted or gets a new password.</p>
      <Input label="Name" name="name" required />
      <Select label="Role" name="role" options={asOptions(roles.slice(0, roles.indexOf(role) + 1))} />
      {!tenant && <TenantField />}
      <Select label="Lifetime" name="lifetime" options={lifetimes} initial="90d" />
    </Action>
  );
}

export const DependentTokens = ({ where }: { where: (token: Schema["ApiToken"]) => boolean }) => (
  <Dependent noun="API token" path="/api-tokens" where={where} name={({ name }) => name} />
);

function Expiry({ expires }: Schema["ApiToken"]) {
  if (!expires) return <>Never</>;
  return expires < Date.now() / 1000 ? <Badge state="expired" /> : <Time at={expires} />;
}

export function ApiTokens() {
  const isLocal = !useContext(UserContext).name.startsWith("oidc:");
  return (
    <List<Schema["ApiToken"]>
      title={useIsClusterAdmin() ? "Tokens of all users" : "Your tokens"}
      path="/api-tokens"
      tools={isLocal && <NewToken />}
      empty="There are no tokens. With one, a script of a local user can call the REST API without a password."
      rowKey={(token) => token.id}
      sort={{ Name: "name", User: "user", Role: "role", Created: "created", Expires: "expires" }}
      columns={{
        Name: (token) => (
          <>
            <strong>{token.name}</strong>
            <span className="side muted">{token.id}</span>
          </>
        ),
        User: (token) => token.user,
        Role: ({ role, tenant }) => (tenant ? `${role} of ${tenant}` : role),
        Created: (token) => <Time at={token.created} />,
        Expires: (token) => <Expiry {...token} />,
        "": ({ id, name }) => (
          <Action danger verb="Revoke" title={`Revoke ${name}`} submit={() => request("DELETE", `/api-tokens/${id}`)}>
            <p>Requests with this token are refused at once. This cannot be undone.</p>
          </Action>
        ),
      }}
    />
  );
}
