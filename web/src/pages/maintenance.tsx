import { type Schema, useMay, usePoll } from "../api";
import { count, dateTime, plural } from "../format";
import { Operation } from "../operation";
import { Table } from "../table";
import { Badge, Card, Failure, Pending, Usage } from "../widgets";

function showMissed({ missed_nodes: missed }: Schema["ScrubStarted"]) {
  return missed.length > 0 && <p>The scrub has started, except on node {missed.join(", ")}, which does not answer.</p>;
}

function Scrub({ scrub }: { scrub: Schema["Scrub"] }) {
  const start = (
    <Operation route="POST /scrub" label="Scrub now" verb="Start" title="Scrub all nodes" done={showMissed}>
      <p>Every node reads and verifies all that it stores, and repairs what is damaged. Client I/O has priority.</p>
    </Operation>
  );
  return (
    <Card title="Scrub" tools={start}>
      {scrub.running && <Usage used={scrub.read} total={scrub.of} plain />}
      <p>
        {scrub.last_complete
          ? `Last full pass: ${dateTime(scrub.last_complete)}.`
          : "No full pass since the nodes started."}
      </p>
      <p className="muted">
        Damaged copies: {count(scrub.found)} found, {count(scrub.repaired)} repaired.
      </p>
    </Card>
  );
}

function FsckReport({ report }: { report: Schema["FsckReport"] }) {
  const rows = report.findings.map((finding, index) => ({ ...finding, index }));
  return (
    <>
      <p>
        Checked {plural(report.inodes, "inode")} and {plural(report.chunks, "chunk")}:{" "}
        <strong>
          {report.found ? `${plural(report.found, "problem")}, ${count(report.repaired)} repaired` : "no problems"}
        </strong>
        .
      </p>
      {rows.length > 0 && (
        <Table
          rows={rows}
          rowKey={(row) => row.index}
          columns={{
            Kind: (row) => row.kind,
            Finding: (row) => <span className="text">{row.text}</span>,
            Repaired: (row) => (row.repaired ? "yes" : "no"),
          }}
        />
      )}
    </>
  );
}

function Fsck() {
  const { data: fsck, error } = usePoll<Schema["Fsck"]>("/fsck", 2);
  const start = (
    <Operation
      route="POST /fsck"
      labels={{ store: "Also check the object store" }}
      label="Check now"
      verb="Start"
      title="Check the file system"
    >
      <p>This gateway reads all metadata while the file system stays in use. Without repair, nothing is changed.</p>
    </Operation>
  );
  return (
    <Card title="Consistency check" tools={start}>
      {!fsck && <Pending error={error} />}
      {fsck?.state === "none" && <p>This gateway has not run a check since it started.</p>}
      {fsck?.started && (
        <p className="muted">
          <Badge state={fsck.state} /> Started {dateTime(fsck.started)}.{" "}
          {fsck.state === "running" &&
            fsck.phase &&
            `${fsck.phase} ${count(fsck.done ?? 0)}${fsck.total ? ` of ${count(fsck.total)}` : ""}`}
        </p>
      )}
      <Failure error={fsck?.error} />
      {fsck?.report && <FsckReport report={fsck.report} />}
    </Card>
  );
}

function Upgrade({ upgrade }: { upgrade: Schema["Upgrade"] }) {
  const isDone = upgrade.level >= upgrade.newest && upgrade.older_nodes.length === 0;
  const finish = (
    <Operation
      route="POST /upgrade/finish"
      label="Finish upgrade"
      verb="Finish"
      title="Finish the upgrade"
      confirm="upgrade"
    >
      <p>
        The cluster goes from feature level {upgrade.level} to {upgrade.newest}. Older releases can no longer start on
        its nodes.
      </p>
    </Operation>
  );
  return (
    <Card title="Upgrade" tools={!isDone && finish}>
      <p>
        The cluster is at feature level {upgrade.level}
        {isDone ? ", the newest." : ` of ${upgrade.newest}.`}
      </p>
      {upgrade.older_nodes.length > 0 && (
        <p className="muted">Still on an older release: node {upgrade.older_nodes.join(", ")}.</p>
      )}
    </Card>
  );
}

function Tls({ setting }: { setting: string }) {
  const required = setting !== "required";
  const verb = required ? "Require TLS" : "Allow plaintext";
  const change = (
    <Operation route="PUT /tls" given={{ required }} danger verb={verb} title={verb}>
      <p>
        {required
          ? "Mounts and nodes of releases without TLS can no longer connect."
          : "Releases without TLS can connect, and their traffic is not encrypted."}
      </p>
    </Operation>
  );
  return (
    <Card title="Encryption in transit" tools={change}>
      <p>
        TLS between nodes and clients: <Badge state={setting} />
      </p>
    </Card>
  );
}

export function Maintenance() {
  const { data: status, error } = usePoll<Schema["Status"]>("/status", 3);
  const mayCheck = useMay("GET /fsck");
  if (!status) return <Pending error={error} />;
  return (
    <>
      <Scrub scrub={status.scrub} />
      {mayCheck && <Fsck />}
      <div className="columns">
        <Upgrade upgrade={status.upgrade} />
        <Tls setting={status.cluster.tls} />
      </div>
    </>
  );
}
