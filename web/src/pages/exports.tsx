import type { Schema } from "../api";
import { Operation } from "../operation";
import { List, ListByVolume } from "../table";
import { Time } from "../widgets";

type Export = Schema["Export"];

const form = { route: "PUT /exports", verb: "Save", first: ["to", "read_only", "squash"], labels: { to: "Networks" } };

function ExportActions({ rule }: { rule: Export }) {
  const given = { path: rule.path };
  return (
    <>
      <Operation {...form} given={given} current={rule} label="Edit" title={`Export ${rule.path}`} />
      <Operation route="DELETE /exports" given={given} danger verb="Remove" title={`Stop exporting ${rule.path}`}>
        <p>
          NFS clients in {[...rule.to, ...(rule.read_only_to ?? [])].join(", ")} get errors within seconds. The files
          stay.
        </p>
      </Operation>
    </>
  );
}

export function ExportList({ volume }: { volume?: string }) {
  return (
    <ListByVolume<Export>
      title="NFS exports"
      path="/exports"
      volume={volume}
      volumeOf={(rule) => rule.path.split("/")[1] ?? ""}
      tools={
        <Operation
          {...form}
          current={{ path: volume && `/${volume}` }}
          creates
          primary
          label="New export"
          title="New export"
        />
      }
      empty="Nothing is exported."
      rowKey={(rule) => rule.path}
      sort={{ Path: "path", Access: "read_only", Squash: "squash" }}
      columns={{
        Path: (rule) => <strong className="text">{rule.path}</strong>,
        Networks: (rule) => [...rule.to, ...(rule.read_only_to ?? []).map((each) => `${each} (read-only)`)].join(", "),
        Access: (rule) => (rule.read_only ? "read-only" : "read, write"),
        Squash: (rule) => rule.squash,
        Security: (rule) => rule.security?.join(", "),
        "": (rule) => <ExportActions rule={rule} />,
      }}
    />
  );
}

export function Exports() {
  return (
    <>
      <ExportList />
      <List<Schema["Address"]>
        title="Floating addresses"
        path="/addresses"
        refresh={5}
        empty="No floating address is configured."
        rowKey={(each) => each.address}
        sort={{ Address: "address", Node: "node", Since: "since" }}
        columns={{
          Address: (each) => each.address,
          Node: (each) => each.node || "none",
          Since: (each) => (each.node ? <Time at={each.since} /> : "–"),
        }}
      />
    </>
  );
}
