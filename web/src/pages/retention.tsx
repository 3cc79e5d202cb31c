import type { Schema } from "../api";
import { count, dateTime } from "../format";
import { Operation } from "../operation";
import { List } from "../table";
import { VolumeLink } from "../widgets";
import { Risk, riskOf } from "./volumes";

const describe = ({ mode, until, legal_hold }: Schema["Protection"]) => (
  <p>
    {until ? `Retained in ${mode} mode until ${dateTime(until)}.` : "No retention period."}{" "}
    {legal_hold ? "Under legal hold." : "No legal hold."}
  </p>
);

function ProtectionActions({ volume }: { volume: string }) {
  const common = {
    route: "POST /volumes/{volume}/retention",
    at: volume,
    only: ["path", "snapshot"],
    labels: { path: "File", snapshot: "Or snapshot", for: "Period" },
    done: describe,
  };
  return (
    <>
      <Operation {...common} route="GET /volumes/{volume}/retention" verb="Show" title={`Protection in ${volume}`} />
      <Operation
        {...common}
        only={[...common.only, "for", "mode"]}
        current={{ mode: "governance" }}
        narrow={{ for: { required: true }, mode: { choices: ["governance", "compliance"] } }}
        verb="Retain"
        title={`Retain in ${volume}`}
        confirm="retain"
      >
        <p>It cannot be changed or deleted during the period. Nobody can undo a compliance period.</p>
      </Operation>
      <Operation {...common} given={{ legal_hold: true }} danger={false} verb="Hold" title={`Legal hold in ${volume}`}>
        <p>It cannot be changed or deleted until the hold is released.</p>
      </Operation>
      <Operation
        {...common}
        given={{ legal_hold: false }}
        danger
        verb="Release"
        title={`Release a legal hold in ${volume}`}
      >
        <p>A retention period stays.</p>
      </Operation>
      <Operation
        {...common}
        given={{ clear: true, bypass_governance: true }}
        danger
        verb="Clear"
        title={`End a period in ${volume}`}
      >
        <p>This ends a governance period now. A legal hold stays.</p>
      </Operation>
    </>
  );
}

export function Retention() {
  const policy = (
    <Operation
      route="PATCH /volumes/{volume}"
      only={["volume", "retention", "retention-max", "retention-after"]}
      primary
      label="Set a policy"
      verb="Save"
      title="Retention policy"
      confirm={(values) => riskOf(values)?.word ?? "retention"}
      caution={(values) => <Risk risk={riskOf(values)} />}
    >
      <p>With a mode and a period, each new file is retained. Settings that you leave out do not change.</p>
    </Operation>
  );
  return (
    <List<Schema["VolumeRetention"]>
      title="Volumes with retention"
      path="/retention"
      refresh={15}
      tools={policy}
      empty="No volume has retention."
      rowKey={(row) => row.volume}
      sort={{ Volume: "volume", Policy: "retention", "Retained files": "files", "Retained snapshots": "snapshots" }}
      columns={{
        Volume: (row) => <VolumeLink name={row.volume} />,
        Policy: (row) => row.retention,
        "Longest period": (row) => row["retention-max"],
        "Retained files": (row) => count(row.files),
        "Retained snapshots": (row) => count(row.snapshots),
        "": (row) => <ProtectionActions volume={row.volume} />,
      }}
    />
  );
}
