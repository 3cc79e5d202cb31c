import { type Schema, useMay } from "../api";
import { Dependent, Dependents } from "../dependents";
import { count, plural, size } from "../format";
import { joinInstructions } from "../join-token";
import { Operation } from "../operation";
import { List, ListByVolume } from "../table";
import { Badge, Time, VolumeLink } from "../widgets";
import { DependentRule } from "./qos";

const labels = { root: "Trust its root user", minutes: "Token lifetime" };

function Evict({ mount }: { mount: Schema["Mount"] }) {
  return (
    <Operation
      route="POST /mounts/{session}/evict"
      at={mount.session}
      danger
      verb="Evict"
      title={`Evict ${mount.mount}`}
    >
      <p>
        This ends the session, and frees its locks and {plural(mount.write_leases, "write lease")}. It has{" "}
        {plural(mount.open_files, "open file")} and <strong>{size(mount.dirty_bytes)}</strong> of uncommitted writes,
        which may be lost.
      </p>
      <p>It was last heard {(mount.silent_ms / 1000).toFixed(1)} s ago. A live client can connect again.</p>
    </Operation>
  );
}

export function Mounts({ volume }: { volume?: string }) {
  return (
    <ListByVolume<Schema["Mount"]>
      title="Mounts"
      path="/mounts"
      volume={volume}
      volumeOf={(mount) => mount.volume}
      refresh={5}
      empty="Nothing is mounted."
      rowKey={(mount) => mount.session}
      sort={{
        Mount: "mount",
        From: "from",
        Volume: "volume",
        "Open files": "open_files",
        Uncommitted: "dirty_bytes",
        Version: "version",
      }}
      columns={{
        Mount: (mount) => <span className="text">{mount.mount}</span>,
        From: (mount) => mount.from,
        Volume: (mount) => <VolumeLink name={mount.volume} />,
        "Open files": (mount) => count(mount.open_files),
        Uncommitted: (mount) => size(mount.dirty_bytes),
        Version: (mount) => mount.version,
        "": (mount) => <Evict mount={mount} />,
      }}
    />
  );
}

function ClientActions({ client: { client: id, name, host, rights } }: { client: Schema["Client"] }) {
  return (
    <>
      <Operation
        route="PUT /clients/{client}/rights"
        at={id}
        current={rights}
        labels={labels}
        label="Rights"
        verb="Save"
        title={`Rights of ${name}`}
      >
        <p>
          An empty list allows all. Afterwards, run <code>claudefs client renew</code> on that machine and remount.
        </p>
      </Operation>
      <Operation
        route="POST /clients/{client}/revoke"
        at={id}
        only={[]}
        verb="Revoke"
        title={`Revoke ${name}`}
        confirm={name}
      >
        <p>All mounts of {host} stop at once and lose their uncommitted writes. It needs a new token to return.</p>
        <Dependents title="These end with it:">
          <Dependent<Schema["Mount"]>
            noun="mount"
            path="/mounts"
            where={({ client }) => client === id}
            name={({ mount }) => mount}
          />
          <DependentRule scope="client" name={name} />
        </Dependents>
      </Operation>
    </>
  );
}

function Enrolled() {
  const enroll = (
    <Operation<Schema["NewToken"]>
      route="POST /client-tokens"
      labels={{ ...labels, days: "Lifetime with networks" }}
      first={["name", "minutes", "volumes", "read_only", "root", "uids"]}
      primary
      label="Enroll a client"
      verb="Create token"
      title="Enroll a client"
      done={(token) => joinInstructions("enroll", token)}
    >
      <p>An empty list allows all. Under More options, several machines can share the token.</p>
    </Operation>
  );
  return (
    <List<Schema["Client"]>
      title="Enrolled clients"
      path="/clients"
      refresh={10}
      tools={enroll}
      empty="No client is enrolled."
      rowKey={(client) => client.client}
      sort={{ Name: "name", Host: "host", Enrolled: "since" }}
      columns={{
        Name: (client) => <strong>{client.name}</strong>,
        Host: (client) => client.host,
        Enrolled: (client) => <Time at={client.since} />,
        "May use": (client) => (client.revoked ? <Badge state="revoked" /> : client.may_use),
        "": (client) => !client.revoked && <ClientActions client={client} />,
      }}
    />
  );
}

function JoinTokens() {
  return (
    <List<Schema["Token"]>
      title="Join tokens"
      path="/tokens"
      refresh={10}
      empty="There are none."
      rowKey={(token) => token.id}
      sort={{ For: "name", Expires: "expires" }}
      columns={{
        ID: (token) => <code>{token.id}</code>,
        For: (token) => `${token.kind} ${token.name}`,
        Machines: (token) => `${count(token.enrolled)} of ${count(token.machines)}`,
        Networks: (token) => token.networks.join(", ") || "any",
        Expires: (token) => <Time at={token.expires} />,
        "": ({ id }) => (
          <Operation route="DELETE /tokens/{id}" at={id} danger verb="Delete" title={`Delete token ${id}`}>
            <p>No machine can join with it afterwards, not even after a reboot. Running clients stay.</p>
          </Operation>
        ),
      }}
    />
  );
}

export function Clients() {
  return (
    <>
      <Mounts />
      <Enrolled />
      {useMay("GET /tokens") && <JoinTokens />}
    </>
  );
}
