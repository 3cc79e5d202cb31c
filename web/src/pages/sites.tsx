import { type Schema, useMay, usePoll } from "../api";
import { count, dateTime, plural, size } from "../format";
import { type Arguments, Operation } from "../operation";
import { linkTo } from "../route";
import { ListByVolume, Table } from "../table";
import { Badge, Card, Copyable, Failure, Prose, VolumeLink } from "../widgets";
import { showRestored } from "./snapshots";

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

const showToken = ({ token, address, valid_seconds }: Schema["SiteToken"], { volume = "VOLUME" }: Arguments) => (
  <>
    <p>
      Enter the address and token under “Pair a volume” at the other site, or run this there. The token works once,
      within {valid_seconds / 60} minutes, and is not shown again.
    </p>
    <Copyable text={`claudefs site pair --with ${address} --token ${token} --volume ${volume}`} />
  </>
);

const showPaired = ({ volume, site, is_replica }: Schema["Paired"]) => (
  <p>
    {volume} is paired. Its files are being copied {is_replica ? "from" : "to"} {site}.
  </p>
);

function PairingActions({ volume }: { volume?: string }) {
  return (
    <>
      <Operation
        route="POST /site-tokens"
        current={{ volume }}
        label="New token"
        verb="Create"
        title="Let another site pair"
        done={showToken}
      >
        <p>The token's holder can copy and change all files of one volume. Unless you name it, the holder chooses.</p>
      </Operation>
      <Operation
        route="POST /volumes/{volume}/sites"
        at={volume}
        first={["read_only"]}
        primary
        label="Pair a volume"
        verb="Pair"
        title="Pair with another site"
        done={showPaired}
      >
        <p>
          The volume must be new or empty at one site. All its files are copied there. From then on, changes and
          deletions replicate in both directions.
        </p>
      </Operation>
    </>
  );
}

function PairActions({ pair }: { pair: Schema["SitePair"] }) {
  const { volume, site, state, read_only } = pair;
  const common = { at: volume, given: { site }, title: `${volume} with ${site}` };
  const to = (verb: string) => ({ ...common, route: `POST /volumes/{volume}/sites/${verb.toLowerCase()}`, verb });
  const current = { bandwidth: pair.bandwidth, recovery_seconds: pair.recovery_point?.interval_seconds };
  return (
    <>
      <Operation {...to(state === "paused" || state === "restored" ? "Resume" : "Pause")}>
        <p>During a pause both sites go on working, and their changes queue up.</p>
      </Operation>
      <Operation<{ restore?: Schema["SnapshotRestored"] }>
        {...to("Promote")}
        hidden={!read_only}
        danger
        title={`Promote ${volume}`}
        done={({ restore }) => restore && showRestored(restore)}
      >
        <p>The volume becomes writable here, and its changes replicate to {site}. This cannot be undone.</p>
      </Operation>
      <Operation
        {...common}
        route="PATCH /volumes/{volume}/sites"
        current={current}
        labels={{ address: "New address" }}
        label="Edit"
        verb="Save"
      />
      <Operation {...to("Verify")} title={`Compare ${volume} with ${site}`}>
        <p>Both sites read all names, attributes and content of the volume. Nothing is changed.</p>
      </Operation>
      <Operation {...to("Unpair")} only={[]} title={`Unpair ${volume} from ${site}`} confirm={volume}>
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
      </Operation>
    </>
  );
}

function Verification({ volume }: { volume?: string }) {
  const { data: run } = usePoll<Schema["Verification"]>("/site-verification", 2);
  if (!run?.started || (volume && volume !== run.volume)) return null;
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

export function Pairs({ volume }: { volume?: string }) {
  return (
    <>
      <ListByVolume<Schema["SitePair"]>
        title={volume ? "Paired sites" : "Paired volumes"}
        path="/sites"
        volume={volume}
        volumeOf={(pair) => pair.volume}
        refresh={5}
        sort={{ Volume: "volume", "Other site": "site", State: "state", Conflicts: "conflicts" }}
        empty={`${volume ? "This volume is not" : "No volume is"} paired. Create a token at one site, and pair with it at the other.`}
        tools={<PairingActions volume={volume} />}
        rowKey={(pair) => `${pair.volume} ${pair.site}`}
        columns={{
          Volume: (pair) => <VolumeLink name={pair.volume} tab="conflicts" />,
          "Other site": (pair) => pair.site,
          State: (pair) => (
            <>
              <span className="flags">
                <Badge state={pair.state.replace("_", " ")} />
                {pair.read_only && <Badge state="read-only" />}
              </span>
              <span className="side muted">
                <Prose text={pair.problem} />
              </span>
            </>
          ),
          "To receive": (pair) => backlog(pair.incoming),
          "To send": (pair) => backlog(pair.outgoing),
          Conflicts: (pair) =>
            pair.conflicts ? (
              <a href={linkTo("volumes", pair.volume, "conflicts")}>{count(pair.conflicts)} open</a>
            ) : (
              "none"
            ),
          "": (pair) => <PairActions pair={pair} />,
        }}
      />
      {useMay("GET /site-verification") && <Verification volume={volume} />}
    </>
  );
}

export const Sites = () => <Pairs />;
