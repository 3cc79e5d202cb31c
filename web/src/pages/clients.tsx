import { request, type Schema, useHasRole } from "../api";
import { Action, Checkbox, Confirm, Input, type Values, words } from "../form";
import { count, dateTime, plural, size } from "../format";
import { createToken } from "../join-token";
import { List } from "../table";
import { Badge } from "../widgets";

function RightsFields({ current = {} }: { current?: Schema["Rights"] }) {
  return (
    <>
      <Input label="Volumes (empty: all)" name="volumes" defaultValue={current.volumes?.join(" ")} />
      <Input label="UIDs, such as 1000-1999 (empty: all)" name="uids" defaultValue={current.uids?.join(" ")} />
      <Checkbox label="Read-only" name="read_only" defaultChecked={current.read_only} />
      <Checkbox label="Trust its root user" name="root" defaultChecked={current.root} />
    </>
  );
}

function rightsOf({ volumes, uids, read_only, root }: Values): Schema["Rights"] {
  return { volumes: words(volumes), uids: words(uids), read_only: !!read_only, root: !!root };
}

function Mounts() {
  return (
    <List<Schema["Mount"]>
      title="Mounts"
      path="/mounts"
      refresh={5}
      empty="Nothing is mounted."
      rowKey={(mount) => mount.session}
      columns={{
        Mount: (mount) => <span className="text">{mount.mount}</span>,
        From: (mount) => mount.from,
        Volume: (mount) => mount.volume,
        "Open files": (mount) => count(mount.open_files),
        Uncommitted: (mount) => size(mount.dirty_bytes),
        Version: (mount) => mount.version,
        "": (mount) => (
          <Action
            needs="admin"
            danger
            verb="Evict"
            title={`Evict ${mount.mount}`}
            submit={() => request("POST", `/mounts/${mount.session}/evict`)}
          >
            <p>
              This ends the session, and frees its locks and {plural(mount.write_leases, "write lease")}. It has{" "}
              {plural(mount.open_files, "open file")} and <strong>{size(mount.dirty_bytes)}</strong> of uncommitted
              writes, which may be lost.
            </p>
            <p>It was last heard {(mount.silent_ms / 1000).toFixed(1)} s ago. A live client can connect again.</p>
          </Action>
        ),
      }}
    />
  );
}

function ClientActions({ client }: { client: Schema["Client"] }) {
  const path = `/clients/${client.client}`;
  return (
    <>
      <Action
        needs="admin"
        label="Rights"
        verb="Save"
        title={`Rights of ${client.name}`}
        submit={(values) => request("PUT", `${path}/rights`, rightsOf(values))}
      >
        <p>
          Afterwards, run <code>claudefs client renew</code> on that machine and remount.
        </p>
        <RightsFields current={client.rights} />
      </Action>
      <Action
        needs="admin"
        danger
        verb="Revoke"
        title={`Revoke ${client.name}`}
        submit={() => request("POST", `${path}/revoke`)}
      >
        <p>
          All mounts of {client.host} stop at once and lose their uncommitted writes. It needs a new token to return.
        </p>
        <Confirm word={client.name} />
      </Action>
    </>
  );
}

function Enrolled() {
  const enrol = (
    <Action
      needs="admin"
      primary
      label="Enrol a client"
      verb="Create token"
      title="Enrol a client"
      submit={(values) => createToken("client", { name: values.name, ...rightsOf(values) })}
    >
      <Input label="Name" name="name" required />
      <RightsFields />
    </Action>
  );
  return (
    <List<Schema["Client"]>
      title="Enrolled clients"
      path="/clients"
      refresh={10}
      tools={enrol}
      empty="No client is enrolled."
      rowKey={(client) => client.client}
      columns={{
        Name: (client) => <strong>{client.name}</strong>,
        Host: (client) => client.host,
        Enrolled: (client) => dateTime(client.since),
        "May use": (client) => (client.revoked ? <Badge state="revoked" /> : client.may_use),
        "": (client) => !client.revoked && <ClientActions client={client} />,
      }}
    />
  );
}

function Tokens() {
  return (
    <List<Schema["Token"]>
      title="Unused join tokens"
      path="/tokens"
      refresh={10}
      empty="There are none."
      rowKey={(token) => token.id}
      columns={{
        ID: (token) => <code>{token.id}</code>,
        For: (token) => `${token.kind} ${token.name}`,
        Expires: (token) => dateTime(token.expires),
        "": (token) => (
          <Action
            needs="admin"
            danger
            verb="Delete"
            title={`Delete token ${token.id}`}
            submit={() => request("DELETE", `/tokens/${token.id}`)}
          >
            <p>No machine can join with it afterwards.</p>
          </Action>
        ),
      }}
    />
  );
}

export function Clients() {
  const isAdmin = useHasRole("admin");
  return (
    <>
      <Mounts />
      <Enrolled />
      {isAdmin && <Tokens />}
    </>
  );
}
