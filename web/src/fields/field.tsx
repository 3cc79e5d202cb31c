// One argument of an operation: its label, an input that fits its type, and the server's help.
import { useContext, useId, useState } from "react";
import { OperationsContext, type Schema } from "../api";
import { sentence } from "../format";
import { Prose } from "../widgets";
import { Duration, Quantity } from "./amounts";
import { Choice, type ControlProps, Lines, Switch, Text, useNames, Words } from "./controls";
import { PolicyControl } from "./policy";

export type Argument = Schema["OperationArgument"];
export type Value = string | string[] | number | boolean | undefined;

// Only for names that do not read well by themselves.
const labels: Record<string, string> = {
  after_loss: "The old store is lost",
  anon_gid: "Anonymous GID",
  anon_uid: "Anonymous UID",
  audit: "Audit log",
  ca_certificates: "CA certificates",
  cache: "Cache size",
  changes: "Change feed",
  dedupe: "Deduplication",
  ec: "Erasure coding",
  gid_map: "Group ID map",
  grace_seconds: "Grace period",
  index: "Search index",
  limit_bytes: "Space limit",
  limit_inodes: "Inode limit",
  limit_snapshot_bytes: "Snapshot space limit",
  max_ops: "Max operations",
  min_ops: "Min operations",
  names: "Namespace changes",
  p99_us: "p99 latency target",
  read_only: "Read-only",
  read_only_to: "Read-only networks",
  recovery_seconds: "Recovery point interval",
  "retention-max": "Longest retention",
  soft_bytes: "Soft space limit",
  soft_inodes: "Soft inode limit",
  tier: "Object store",
  "tier-after": "Cold after",
  ttl: "Cache TTL",
  uid_map: "User ID map",
  uids: "UIDs",
};
export const labelOf = (name: string) => labels[name] ?? sentence(name.replace(/[_-]/g, " "));

// The lists whose names an argument takes.
const suggestions: Record<string, string> = { volume: "/volumes", volumes: "/volumes", buckets: "/s3/buckets" };

// Text arguments that take a duration, such as 7d.
const durations = ["duration", "for", "keep", "older_than"];

function TenantChoice(props: ControlProps<string>) {
  return <Choice {...props} placeholder="None" options={useNames("/tenants")} />;
}

function Control({ argument, ...untyped }: ControlProps<Value> & { argument: Argument }) {
  const { name, type, choices, unit, min, max } = argument;
  const policy = useContext(OperationsContext).policies.find(({ key }) => argument.policy && key === name);
  const props = { ...untyped, initial: untyped.initial as never }; // it has the argument's type
  const suggest = suggestions[name];
  if (name === "tenant") return <TenantChoice {...props} />;
  if (policy) return <PolicyControl {...props} policy={policy} />;
  if (type === "flag") return <Switch {...props} />;
  if (type === "texts") return <Words {...props} suggest={suggest} />;
  if (type === "integer" || type === "decimal")
    return <Quantity {...props} unit={unit} min={min} max={max} decimal={type === "decimal"} />;
  if (choices) return <Choice {...props} options={choices} />;
  if (durations.includes(name)) return <Duration {...props} />;
  if (name === "ca_certificates") return <Lines {...props} />;
  return <Text {...props} suggest={suggest} type={type === "secret" ? "password" : "text"} />;
}

interface FieldProps {
  argument: Argument;
  label?: string;
  initial?: Value;
  onChange: (value: Value) => void;
}

export function Field({ argument, label, onChange, ...props }: FieldProps) {
  const id = useId();
  const [initial] = useState(props.initial);
  const { name, required } = argument;
  // The command line's examples, such as 10GiB, do not fit a number beside a list of units.
  const hasUnits = argument.unit || argument.policy || durations.includes(name);
  const help = hasUnits ? argument.help.replace(/, such as [^;]*/, "") : argument.help;
  return (
    <div className="field">
      <label htmlFor={id}>{label ?? labelOf(name)}</label>
      <Control argument={argument} id={id} name={name} required={required} initial={initial} onChange={onChange} />
      {help && (
        <small>
          <Prose text={sentence(help)} />
        </small>
      )}
    </div>
  );
}

// For plain forms.
export function TenantField() {
  const help = "without one, the role covers the whole cluster";
  const argument: Argument = { name: "tenant", in: "body", type: "text", help, required: false, tenants: false };
  return <Field argument={argument} onChange={() => {}} />;
}
