import type { Schema } from "../api";
import { Dependent } from "../dependents";
import { count, throughput } from "../format";
import { type Arguments, Operation } from "../operation";
import { List } from "../table";

type Rule = Schema["QosStatus"];
type Scope = Rule["scope"];
type Setting = keyof Schema["QosSettings"];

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

export const DependentRule = ({ scope, name }: { scope: Scope; name: string }) => (
  <Dependent<Rule>
    noun="QoS rule"
    path="/qos"
    where={(rule) => rule.scope === scope && rule.name === name}
    name={subjectOf}
  />
);

function fieldsOf({ scope = "tenant" }: Arguments): string[] {
  const isNamed = scope !== "total" && scope !== "background";
  return ["scope", ...(isNamed ? ["name"] : []), ...settingsOf[scope as Scope]];
}

const explain = ({ scope }: Arguments) => (
  <p>
    Calls above a maximum wait, and an empty field means no limit.{" "}
    {scope === "total"
      ? "Set the total a little below what the cluster sustains."
      : "Minimums need a rule for the total."}
  </p>
);

const form = { route: "PATCH /qos", verb: "Save", wide: true, only: fieldsOf, labels: { scope: "Applies to" } };

function RuleActions({ rule }: { rule: Rule }) {
  const given = { scope: rule.scope, name: rule.name || undefined };
  const cleared = Object.fromEntries(settingsOf[rule.scope].map((key) => [key, 0]));
  return (
    <>
      <Operation {...form} given={given} current={rule} label="Edit" title={`Rule for ${subjectOf(rule)}`}>
        {explain}
      </Operation>
      <Operation
        route={form.route}
        given={{ ...given, ...cleared }}
        only={[]}
        danger
        verb="Clear"
        title={`Clear the rule for ${subjectOf(rule)}`}
      >
        <p>This removes all of its settings. Other rules still apply.</p>
      </Operation>
    </>
  );
}

// A rate of 0 can also mean that no rule makes clients report it, so it shows as a dash.
function Rate({ rule, resource }: { rule: Rule; resource: keyof Rule["granted"] }) {
  const format = resource === "ops" ? count : throughput;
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
      <p className="muted">target {p99_us / 1000} ms</p>
    </>
  );
}

export function Qos() {
  const create = (
    <Operation
      {...form}
      current={{ scope: "tenant" }}
      narrow={{ name: { required: true } }}
      creates
      primary
      label="New rule"
      title="New rule"
    >
      {explain}
    </Operation>
  );
  return (
    <List<Rule>
      title="Rules and current rates"
      path="/qos"
      refresh={3}
      tools={create}
      empty="There are no rules. A rule caps or reserves throughput, or sets a latency target."
      rowKey={subjectOf}
      sort={{ "Applies to": "name", Weight: "weight", Attainment: "attainment" }}
      columns={{
        "Applies to": (rule) => <strong>{subjectOf(rule)}</strong>,
        Read: (rule) => <Rate rule={rule} resource="read" />,
        Write: (rule) => <Rate rule={rule} resource="write" />,
        "Operations/s": (rule) => <Rate rule={rule} resource="ops" />,
        Weight: (rule) => (rule.scope === "total" ? "–" : count(rule.weight || 100)),
        Attainment: (rule) => <Attainment rule={rule} />,
        "": (rule) => <RuleActions rule={rule} />,
      }}
    />
  );
}
