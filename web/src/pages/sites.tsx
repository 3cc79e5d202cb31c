import { request, type Schema, useHasRole, usePoll } from "../api";
import { Action, Checkbox, Confirm, Input, More, type Values } from "../form";
import { count, dateTime, parseSize, plural, size, throughput } from "../format";
import { List, Table } from "../table";
import { Badge, Card, Failure, Prose } from "../widgets";

const routeOf = (volume = "") => `/volumes/${encodeURIComponent(volume)}/sites`;
const parseBandwidth = (text?: string) => text && (text === "off" ? 0 : parseSize(text.replace(/\/s$/, "")));

const backlog = ({ pending_changes, lag_seconds }: Schema["SiteDirection"]) =>
  pending_changes === 0 && lag_seconds < 1 ? (
    "nothing"
  ) : (
    <>
      {plural(pending_changes, "change")}
      <br />
      <span className="muted">{count(lag_seconds)} s behind</span>
    </>
  );

async function createToken(values: Values) {
  const { token, address, valid_seconds } = await request<Schema["SiteToken"]>("POST", "/site-tokens", values);
  return (
    <>
      <p>
        Enter the address and token under “Pair a volume” at the other site, or run this there. The token works once,
        within {valid_seconds / 60} minutes, and is not shown again.
      </p>
      <pre>{`claudefs site pair --with ${address} --token ${token} --volume ${values.volume ?? "VOLUME"}`}</pre>
    </>
  );
}

async function createPair({ volume, read_only, bandwidth, ...rest }: Values) {
  const body = { ...rest, read_only: !!read_only, bandwidth: parseBandwidth(bandwidth) };
  const { site, is_replica } = await request<Schema["Paired"]>("POST", routeOf(volume), body);
  return (
    <p>
      {volume} is paired. Its files are being copied {is_replica ? "from" : "to"} {site}.
    </p>
  );
}

function PairingActions() {
  return (
    <>
      <Action needs="admin" label="New token" verb="Create" title="Let another site pair" submit={createToken}>
        <p>The token's holder can copy and change all files of one volume. Unless you name it, the holder chooses.</p>
        <Input label="Volume" name="volume" placeholder="any" />
        <Input label="Conduit, if the sites cannot reach each other" name="conduit" placeholder="HOST:PORT" />
      </Action>
      <Action
        needs="admin"
        primary
        label="Pair a volume"
        verb="Pair"
        title="Pair with another site"
        submit={createPair}
      >
        <p>
          The volume must be new or empty at one site. All its files are copied there. From then on, changes and
          deletions replicate in both directions.
        </p>
        <Input label="Volume" name="volume" required />
        <Input label="Address of the other site, or of its conduit" name="address" placeholder="HOST:PORT" required />
        <Input label="Token from the other site" name="token" required />
        <Checkbox label="Keep the new copy read-only until it is promoted" name="read_only" />
        <More>
          <Input label="Bandwidth limit" name="bandwidth" placeholder="100 MiB/s" />
          <Input label="User ID map" name="uid_map" placeholder="LOCAL:REMOTE[:COUNT],…" />
          <Input label="Group ID map" name="gid_map" placeholder="LOCAL:REMOTE[:COUNT],…" />
        </More>
      </Action>
    </>
  );
}

function PairActions({ pair }: { pair: Schema["SitePair"] }) {
  const { volume, site, state, read_only } = pair;
  const send = (verb: string) => () => request("POST", `${routeOf(volume)}/${verb}`, { site });
  const verify = ({ quick }: Values) => request("POST", `${routeOf(volume)}/verify`, { site, quick: !!quick });
  const change = ({ bandwidth, address }: Values) =>
    request("PATCH", routeOf(volume), { site, address, bandwidth: parseBandwidth(bandwidth) });
  const verb = state === "paused" || state === "restored" ? "Resume" : "Pause";
  return (
    <>
      <Action needs="operator" verb={verb} title={`${volume} with ${site}`} submit={send(verb.toLowerCase())}>
        <p>During a pause both sites go on working, and their changes queue up.</p>
      </Action>
      {read_only && (
        <Action needs="admin" danger verb="Promote" title={`Promote ${volume}`} submit={send("promote")}>
          <p>The volume becomes writable here, and its changes replicate to {site}. This cannot be undone.</p>
        </Action>
      )}
      <Action needs="admin" label="Edit" verb="Save" title={`${volume} with ${site}`} submit={change}>
        <p>Empty fields stay as they are.</p>
        <Input
          label="Bandwidth limit, or off"
          name="bandwidth"
          placeholder={pair.bandwidth ? throughput(pair.bandwidth) : "off"}
        />
        <Input label="New address of the other site, or of the conduit" name="address" placeholder="HOST:PORT" />
      </Action>
      <Action needs="admin" verb="Verify" title={`Compare ${volume} with ${site}`} submit={verify}>
        <p>Both sites read all names, attributes and content of the volume. Nothing is changed.</p>
        <Checkbox label="Do not read content" name="quick" />
      </Action>
      <Action needs="admin" danger verb="Unpair" title={`Unpair ${volume} from ${site}`} submit={send("unpair")}>
        <p>
          Replication ends for good, and both sites keep their files. To pair again, one of them must start empty. If{" "}
          {site} is not connected, unpair there too.
        </p>
        {state === "in_sync" ? (
          <p>The sites are in sync.</p>
        ) : (
          <p className="notice bad">
            The sites are not in sync, so each may have changes that the other will never get. Known to be pending:{" "}
            {count(pair.outgoing.pending_changes)} to send, {count(pair.incoming.pending_changes)} to receive.
          </p>
        )}
        <Confirm word={volume} />
      </Action>
    </>
  );
}

function Verification() {
  const { data: run } = usePoll<Schema["Verification"]>("/site-verification", 2);
  if (!run?.started) return null;
  const { report } = run;
  return (
    <Card title={`Comparison of ${run.volume} with ${run.site}`}>
      <p className="muted">
        <Badge state={run.state} /> Started {dateTime(run.started)}.{" "}
        {run.state === "running" && run.phase && `${run.phase}: ${count(run.done ?? 0)} of ${count(run.total ?? 0)}`}
      </p>
      <Failure error={run.error} />
      {report && (
        <p>
          Compared {plural(report.files, "name")} and {size(report.bytes)}:{" "}
          <strong>{report.different ? plural(report.different, "difference") : "no differences"}</strong>.
          {!run.in_sync && " The sites were not in sync, so pending changes show as differences."}
        </p>
      )}
      {!!report?.different && (
        <Table
          rows={report.differences}
          rowKey={(row) => row.path}
          columns={{ Path: (row) => <span className="text">{row.path}</span>, Difference: (row) => row.difference }}
        />
      )}
    </Card>
  );
}

export function Sites() {
  const isAdmin = useHasRole("admin");
  return (
    <>
      <List<Schema["SitePair"]>
        title="Paired volumes"
        path="/sites"
        refresh={5}
        empty="No volume is paired. Create a token at one site, and pair with it at the other."
        tools={<PairingActions />}
        rowKey={(pair) => `${pair.volume} ${pair.site}`}
        columns={{
          Volume: (pair) => `${pair.volume}${pair.read_only ? " (read-only)" : ""}`,
          "Other site": (pair) => pair.site,
          State: (pair) => (
            <>
              <Badge state={pair.state.replace("_", " ")} />
              <span className="side muted">
                <Prose text={pair.problem} />
              </span>
            </>
          ),
          "To receive": (pair) => backlog(pair.incoming),
          "To send": (pair) => backlog(pair.outgoing),
          Conflicts: (pair) => (pair.conflicts ? <Badge state={`${count(pair.conflicts)} open`} /> : "none"),
          "": (pair) => <PairActions pair={pair} />,
        }}
      />
      {isAdmin && <Verification />}
    </>
  );
}
