import { request, type Schema } from "../api";
import { Action, Checkbox, Input, More, optionalNumber, Select, type Values, words } from "../form";
import { dateTime } from "../format";
import { List } from "../table";

function putExport(values: Values) {
  return request("PUT", "/exports", {
    ...values,
    to: words(values.to),
    read_only_to: words(values.read_only_to),
    security: words(values.security),
    read_only: !!values.read_only,
    anon_uid: optionalNumber(values.anon_uid),
    anon_gid: optionalNumber(values.anon_gid),
  });
}

function ExportFields({ current }: { current?: Schema["Export"] }) {
  return (
    <>
      <Input
        label="Path (/VOLUME or /VOLUME/DIRECTORY)"
        name="path"
        defaultValue={current?.path}
        readOnly={!!current}
        required
      />
      <Input label="Networks, such as 10.0.0.0/8" name="to" defaultValue={current?.to.join(" ")} required />
      <Checkbox label="Read-only" name="read_only" defaultChecked={current?.read_only} />
      <Select label="Squash" name="squash" options={["root", "all", "none"]} initial={current?.squash} />
      <More>
        <Input
          label="Further networks that may only read"
          name="read_only_to"
          defaultValue={current?.read_only_to?.join(" ")}
        />
        <Input
          label="Security (sys, krb5, krb5i, krb5p)"
          name="security"
          defaultValue={current?.security?.join(" ")}
          placeholder="sys"
        />
        <Select
          label="Client ports"
          name="client_ports"
          options={["reserved", "any"]}
          initial={current?.client_ports}
        />
        <Input
          label="Anonymous UID"
          name="anon_uid"
          type="number"
          min={0}
          defaultValue={current?.anon_uid}
          placeholder="65534"
        />
        <Input
          label="Anonymous GID"
          name="anon_gid"
          type="number"
          min={0}
          defaultValue={current?.anon_gid}
          placeholder="65534"
        />
      </More>
    </>
  );
}

function ExportActions({ rule }: { rule: Schema["Export"] }) {
  const remove = () => request("DELETE", `/exports?path=${encodeURIComponent(rule.path)}`);
  return (
    <>
      <Action needs="admin" label="Edit" verb="Save" title={`Export ${rule.path}`} submit={putExport}>
        <ExportFields current={rule} />
      </Action>
      <Action needs="admin" danger verb="Remove" title={`Stop exporting ${rule.path}`} submit={remove}>
        <p>
          NFS clients in {[...rule.to, ...(rule.read_only_to ?? [])].join(", ")} get errors within seconds. The files
          stay.
        </p>
      </Action>
    </>
  );
}

export function Exports() {
  const create = (
    <Action needs="admin" primary label="New export" verb="Save" title="New export" submit={putExport}>
      <ExportFields />
    </Action>
  );
  return (
    <>
      <List<Schema["Export"]>
        title="Exports"
        path="/exports"
        tools={create}
        empty="Nothing is exported."
        rowKey={(rule) => rule.path}
        columns={{
          Path: (rule) => <strong className="text">{rule.path}</strong>,
          Networks: (rule) =>
            [...rule.to, ...(rule.read_only_to ?? []).map((each) => `${each} (read-only)`)].join(", "),
          Access: (rule) => (rule.read_only ? "read-only" : "read, write"),
          Squash: (rule) => rule.squash,
          Security: (rule) => rule.security?.join(", "),
          "": (rule) => <ExportActions rule={rule} />,
        }}
      />
      <List<Schema["Address"]>
        title="Floating addresses"
        path="/addresses"
        refresh={5}
        empty="No floating address is configured."
        rowKey={(each) => each.address}
        columns={{
          Address: (each) => each.address,
          Node: (each) => each.node || "none",
          Since: (each) => (each.node ? dateTime(each.since) : "–"),
        }}
      />
    </>
  );
}
