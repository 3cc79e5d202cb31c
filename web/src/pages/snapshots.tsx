import { useEffect, useState } from "react";
import { type Page, request, type Schema, usePoll, volumePath } from "../api";
import { count, size } from "../format";
import { Operation } from "../operation";
import { List } from "../table";
import { Badge, Time } from "../widgets";

function DeletionPlan({ volume, name }: { volume: string; name: string }) {
  const [plan, setPlan] = useState("Measuring…");
  useEffect(() => {
    const body = { names: [name], dry_run: true };
    request<Schema["SnapshotsDeleted"]>("POST", `${volumePath(volume)}/snapshots/delete`, body).then(
      ({ freed_bytes = 0 }) => setPlan(`This permanently deletes ${size(freed_bytes)} that only this snapshot has.`),
      (failure: Error) => setPlan(failure.message),
    );
  }, [volume, name]);
  return <p>{plan}</p>;
}

function showChanges({ items, total }: Page<Schema["SnapshotChange"]>) {
  const lines = items.map((each) => `${each.change} ${each.old_path ? `${each.old_path} → ` : ""}${each.path}`);
  return <pre>{[`${lines.length} of ${count(total)} changes`, ...lines].join("\n")}</pre>;
}

export function showRestored(done: Schema["SnapshotRestored"]) {
  const summary = `${done.restored} restored, ${done.removed} removed. The state before is in ${done.previous_state}.`;
  if (done.failed > 0) throw new Error(`${done.failed} failed, such as ${done.failures[0]}. ${summary}`);
  return <p>{summary}</p>;
}

function SnapshotActions({ volume, snapshot: { name, held } }: { volume: string; snapshot: Schema["Snapshot"] }) {
  const to = (verb: string) => ({ route: `POST /volumes/{volume}/snapshots/${verb}`, at: volume, given: { name } });
  return (
    <>
      <Operation
        {...to("diff")}
        verb="Compare"
        title={`Changes since ${name}`}
        labels={{ to: "Up to the snapshot" }}
        done={showChanges}
      />
      <Operation {...to("restore")} verb="Restore" title={`Restore from ${name}`} confirm={name} done={showRestored}>
        <p>Newer files are replaced or removed. A new snapshot keeps them.</p>
      </Operation>
      <Operation
        route="POST /volumes/{volume}/clones"
        at={volume}
        given={{ snapshot: name }}
        verb="Clone"
        title={`Clone ${name}`}
      />
      <Operation {...to("hold")} given={{ name, release: held }} verb={held ? "Release" : "Hold"} title={name}>
        <p>A held snapshot does not expire, and cannot be deleted.</p>
      </Operation>
      <Operation
        {...to("delete")}
        given={{ names: [name] }}
        only={[]}
        verb="Delete"
        title={`Delete ${name}`}
        confirm={name}
      >
        <DeletionPlan volume={volume} name={name} />
      </Operation>
    </>
  );
}

export function Snapshots({ volume: { name: volume } }: { volume: Schema["Volume"] }) {
  const path = `${volumePath(volume)}/snapshots`;
  // Measuring can take long, so the list does not wait for it.
  const measured = usePoll<Page<Schema["Snapshot"]>>(`${path}?space=true&limit=1000`).data?.items;
  return (
    <List<Schema["Snapshot"]>
      title="Snapshots"
      path={path}
      tools={
        <Operation
          route="POST /volumes/{volume}/snapshots"
          at={volume}
          primary
          verb="Take snapshot"
          title={`Snapshot of ${volume}`}
        />
      }
      empty="This volume has no snapshots."
      rowKey={(snapshot) => snapshot.id}
      sort={{ Name: "name", Taken: "created" }}
      columns={{
        Name: ({ name, path }) => (
          <span className="text">
            <strong>{name}</strong>
            {path !== "/" && <span className="side muted">{path}</span>}
          </span>
        ),
        Taken: (snapshot) => <Time at={snapshot.created} />,
        "Unique data": ({ id }) => {
          const bytes = measured?.find((each) => each.id === id)?.unique_bytes;
          return bytes === undefined ? "–" : size(bytes);
        },
        State: ({ held, retained, state }) => <Badge state={retained ? "retained" : held ? "held" : state} />,
        "": (snapshot) => snapshot.state === "ready" && <SnapshotActions volume={volume} snapshot={snapshot} />,
      }}
    />
  );
}
