import { useState } from "react";
import { request, type Schema, useTenant } from "../api";
import { Action, Input, Select, type Values } from "../form";
import { count, parseSize, throughput } from "../format";
import { List } from "../table";

type Rule = Schema["QosStatus"];
type Scope = Rule["scope"];
type Setting = Exclude<keyof Schema["QosRule"], "scope" | "name">;

const dataRate = { format: throughput, parse: (text: string) => parseSize(text.replace(/\/s\s*$/, "")), input: {} };
const integer = { format: count, parse: Number, input: { type: "number", min: 0 } };
const milliseconds = {
  format: (microseconds: number) => `${microseconds / 1000} ms`,
  parse: (text: string) => Math.round(Number(text) * 1000),
  input: { type: "number", min: 0, step: 0.001 },
};

const settings = {
  max_read: { label: "Max read", ...dataRate },
  max_write: { label: "Max write", ...dataRate },
  max_ops: { label: "Max operations per second", ...integer },
  min_read: { label: "Min read", ...dataRate },
  min_write: { label: "Min write", ...dataRate },
  min_ops: { label: "Min operations per second", ...integer },
  weight: { label: "Weight (default 100)", ...integer },
  p99_us: { label: "p99 latency target in ms (slows other work while missed)", ...milliseconds },
};

const caps: Setting[] = ["max_read", "max_write", "max_ops"];
const shares: Setting[] = [...caps, "min_read", "min_write", "min_ops", "weight"];
const settingsOf: Record<Scope, Setting[]> = {
  tenant: shares,
  volume: [...shares, "p99_us"],
  client: shares,
  background: ["max_write", "min_write", "weight"],
  total: caps,
};

const subjectOf = ({ scope, name }: Rule) => (name ? `${scope} ${name}` : scope);

async function setRule({ scope, name }: Schema["QosRule"], values: Values) {
  const changes = settingsOf[scope].flatMap((key) => (values[key] ? [[key, settings[key].parse(values[key])]] : []));
  if (changes.length === 0) throw new Error("Fill in at least one setting.");
  await request("PATCH", "/qos", { scope, name, ...Object.fromEntries(changes) });
}

function clearRule({ scope, name }: Rule) {
  return request("PATCH", "/qos", { scope, name, ...Object.fromEntries(settingsOf[scope].map((key) => [key, 0])) });
}

function SettingFields({ rule }: { rule: Schema["QosRule"] }) {
  return (
    <>
      <p>
        Data rates need a unit, such as 500 MiB/s. Calls above a maximum wait.{" "}
        {rule.scope === "total"
          ? "Set the total a little below what the cluster sustains."
          : "Minimums need a rule for the total."}
      </p>
      {settingsOf[rule.scope].map((key) => {
        const { label, format, input } = settings[key];
        return <Input key={key} label={label} name={key} placeholder={rule[key] ? format(rule[key]) : ""} {...input} />;
      })}
    </>
  );
}

function NewRuleFields() {
  const [scope, setScope] = useState<Scope>("tenant");
  return (
    <>
      <Select
        label="Applies to"
        name="scope"
        options={Object.keys(settingsOf)}
        onChange={(value) => setScope(value as Scope)}
      />
      {scope !== "total" && scope !== "background" && (
        <Input
          label={scope === "client" ? "Enrolled client or host name" : "Name"}
          name="name"
          autoCapitalize="none"
          required
        />
      )}
      <SettingFields rule={{ scope }} />
    </>
  );
}

function RuleActions({ rule }: { rule: Rule }) {
  return (
    <>
      <Action
        needs="admin"
        label="Edit"
        verb="Save"
        title={`Rule for ${subjectOf(rule)}`}
        submit={(values) => setRule(rule, values)}
      >
        <p>0 removes a setting, and an empty field keeps it.</p>
        <SettingFields rule={rule} />
      </Action>
      <Action
        needs="admin"
        danger
        verb="Clear"
        title={`Clear the rule for ${subjectOf(rule)}`}
        submit={() => clearRule(rule)}
      >
        <p>This removes all of its settings. Other rules still apply.</p>
      </Action>
    </>
  );
}

// A rate of 0 can also mean that no rule makes clients report it, so it shows as a dash.
function Rate({ rule, resource }: { rule: Rule; resource: keyof Rule["granted"] }) {
  const { format } = settings[`max_${resource}`];
  const [rate, max, min] = [rule.granted[resource], rule[`max_${resource}`], rule[`min_${resource}`]];
  return (
    <>
      <p>{rate ? format(rate) : "–"}</p>
      {!!max && <p className="muted">max {format(max)}</p>}
      {!!min && <p className="muted">min {format(min)}</p>}
    </>
  );
}

function Attainment({ rule: { attainment, p99_us } }: { rule: Rule }) {
  if (!p99_us) return "–";
  return (
    <>
      {attainment === undefined ? (
        "idle"
      ) : (
        <span className={`badge ${attainment < 0.99 ? "warn" : "good"}`}>
          {(100 * attainment).toFixed(2)} %{attainment < 0.99 && ", missed"}
        </span>
      )}
      <p className="muted">target {milliseconds.format(p99_us)}</p>
    </>
  );
}

export function Qos() {
  const ownTenant = useTenant();
  const create = (
    <Action
      needs="admin"
      primary
      label="New rule"
      verb="Save"
      title="New rule"
      submit={(values) => setRule({ scope: values.scope as Scope, name: values.name }, values)}
    >
      <NewRuleFields />
    </Action>
  );
  return (
    <List<Rule>
      title="Rules and current rates"
      path="/qos"
      refresh={3}
      tools={!ownTenant && create}
      empty="There are no rules. A rule caps or reserves throughput, or sets a latency target."
      rowKey={subjectOf}
      columns={{
        "Applies to": (rule) => <strong>{subjectOf(rule)}</strong>,
        Read: (rule) => <Rate rule={rule} resource="read" />,
        Write: (rule) => <Rate rule={rule} resource="write" />,
        "Operations/s": (rule) => <Rate rule={rule} resource="ops" />,
        Weight: (rule) => (rule.scope === "total" ? "–" : count(rule.weight || 100)),
        Attainment: (rule) => <Attainment rule={rule} />,
        "": (rule) => !ownTenant && <RuleActions rule={rule} />,
      }}
    />
  );
}
