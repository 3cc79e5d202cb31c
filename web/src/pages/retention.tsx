import { request, type Schema } from "../api";
import { Action, Checkbox, Confirm, Input, Select, type Values } from "../form";
import { count, dateTime } from "../format";
import { List } from "../table";

const describe = ({ mode, until, legal_hold }: Schema["Protection"]) => (
  <p>
    {until ? `Retained in ${mode} mode until ${dateTime(until)}.` : "No retention period."}{" "}
    {legal_hold ? "Under legal hold." : "No legal hold."}
  </p>
);

const subjectFields = (
  <>
    <Input label="File, from the volume's root" name="path" />
    <Input label="Or snapshot" name="snapshot" />
  </>
);

function ProtectionActions({ volume }: { volume: string }) {
  const route = `/volumes/${encodeURIComponent(volume)}/retention`;
  const show = (values: Values) =>
    request<Schema["Protection"]>("GET", `${route}?${new URLSearchParams(values)}`).then(describe);
  const change = (bodyOf: (values: Values) => object) => (values: Values) =>
    request<Schema["Protection"]>("POST", route, {
      path: values.path,
      snapshot: values.snapshot,
      ...bodyOf(values),
    }).then(describe);
  return (
    <>
      <Action needs="admin" verb="Show" title={`Protection in ${volume}`} submit={show}>
        {subjectFields}
      </Action>
      <Action
        needs="admin"
        danger
        verb="Retain"
        title={`Retain in ${volume}`}
        submit={change(({ period, mode }) => ({ for: period, mode }))}
      >
        <p>It cannot be changed or deleted during the period. Nobody can undo a compliance period.</p>
        {subjectFields}
        <Input label="Period (such as 90d or 7y)" name="period" required />
        <Select label="Mode" name="mode" options={["governance", "compliance"]} />
        <Confirm word="retain" />
      </Action>
      <Action
        needs="admin"
        label="Hold"
        verb="Save"
        title={`Legal hold in ${volume}`}
        submit={change(({ release }) => ({ legal_hold: !release }))}
      >
        <p>It cannot be changed or deleted until the hold is released.</p>
        {subjectFields}
        <Checkbox label="Release the hold" name="release" />
      </Action>
      <Action
        needs="admin"
        danger
        verb="Clear"
        title={`End a period in ${volume}`}
        submit={change(() => ({ clear: true, bypass_governance: true }))}
      >
        <p>This ends a governance period now. A legal hold stays.</p>
        {subjectFields}
      </Action>
    </>
  );
}

const setPolicy = ({ volume = "", confirmation: _, ...policy }: Values) =>
  request("PATCH", `/volumes/${encodeURIComponent(volume)}`, policy);

export function Retention() {
  const policy = (
    <Action needs="admin" primary danger label="Set a policy" verb="Save" title="Retention policy" submit={setPolicy}>
      <p>
        Every user of the volume can then make their files undeletable for up to the longest period. With a mode and
        period, each new file is retained. Nobody can undo a compliance period.
      </p>
      <Input label="Volume" name="volume" required />
      <Input label="Retention (on, off, or such as governance:30d)" name="retention" />
      <Input label="Longest period (such as 10y)" name="retention-max" />
      <Input label="Idle time until a new file is retained (such as 10m)" name="retention-after" />
      <Confirm word="retention" />
    </Action>
  );
  return (
    <List<Schema["VolumeRetention"]>
      title="Volumes with retention"
      path="/retention"
      refresh={15}
      tools={policy}
      empty="No volume has retention."
      rowKey={(row) => row.volume}
      columns={{
        Volume: (row) => <strong>{row.volume}</strong>,
        Policy: (row) => row.retention,
        "Longest period": (row) => row["retention-max"],
        "Retained files": (row) => count(row.files),
        "Retained snapshots": (row) => count(row.snapshots),
        "": (row) => <ProtectionActions volume={row.volume} />,
      }}
    />
  );
}
