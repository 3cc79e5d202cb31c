// The input for a volume policy, which takes fixed words (`choices`), free forms (`patterns`), or both.
import { type ComponentType, useState } from "react";
import type { Schema } from "../api";
import { digitsOnly } from "../form";
import { Days, Duration, Size } from "./amounts";
import { Choice, type ControlProps, Switch, Text } from "./controls";

// INTERVAL:COUNT,...
function Schedule({ name, initial = "1d:7", onChange }: ControlProps<string>) {
  const [rules, setRules] = useState(() =>
    initial.split(",").map((rule, key) => ({ key, every: rule.split(":")[0], keep: rule.split(":")[1] })),
  );
  function update(next: typeof rules) {
    setRules(next);
    onChange(next.map(({ every, keep }) => `${every}:${keep}`).join(","));
  }
  const change = (key: number, part: object) =>
    update(rules.map((rule) => (rule.key === key ? { ...rule, ...part } : rule)));
  const add = () => update([...rules, { key: (rules.at(-1)?.key ?? 0) + 1, every: undefined, keep: undefined }]);
  return (
    <span className="schedule">
      {rules.map(({ key, every, keep }) => (
        <span key={key}>
          Every{" "}
          <Duration
            name={`${name}-every-${key}`}
            required
            initial={every}
            onChange={(every) => change(key, { every })}
          />
          keep{" "}
          <Text
            name={`${name}-keep-${key}`}
            {...digitsOnly}
            required
            initial={keep}
            onChange={(keep) => change(key, { keep })}
          />
          {rules.length > 1 && (
            <button
              type="button"
              aria-label="Remove this rule"
              onClick={() => update(rules.filter((rule) => rule.key !== key))}
            >
              ×
            </button>
          )}
        </span>
      ))}
      <button type="button" onClick={add}>
        Add a rule
      </button>
    </span>
  );
}

interface Variable {
  noun: string;
  Control: ComponentType<ControlProps<string>>;
  start?: string;
}

const variables: Record<string, Variable> = {
  TIME: { noun: "for a time", Control: Duration },
  PERIOD: { noun: "for a period", Control: Duration },
  DAYS: { noun: "days", Control: Days },
  SIZE: { noun: "a size", Control: Size },
  LEVEL: { noun: "with a level", Control: Text },
  "INTERVAL:COUNT,...": { noun: "on a schedule", Control: Schedule, start: "1d:7" },
};

// "governance:PERIOD" is a literal prefix and a variable.
function formOf(pattern: string) {
  const prefix = /^[a-z]+:/.exec(pattern)?.[0] ?? "";
  const variable = pattern.slice(prefix.length);
  const { noun, ...rest }: Variable = variables[variable] ?? { noun: variable, Control: Text };
  return { ...rest, pattern, prefix, variable, text: `${prefix.replace(":", " ")}${noun}…` };
}

function ChoiceOrPattern({
  policy,
  id,
  name,
  initial,
  onChange,
}: ControlProps<string> & { policy: Schema["PolicyKey"] }) {
  const forms = policy.patterns.map(formOf);
  const isFree = initial !== undefined && !policy.choices.includes(initial);
  const first = isFree ? forms.find(({ prefix }) => initial.startsWith(prefix)) : undefined;
  const [chosen, setChosen] = useState(first?.pattern ?? initial ?? "");
  const form = forms.find(({ pattern }) => pattern === chosen);
  const startOf = (each: (typeof forms)[number]) =>
    each.pattern === first?.pattern ? initial?.slice(each.prefix.length) : each.start;
  function choose(value: string) {
    setChosen(value);
    const next = forms.find(({ pattern }) => pattern === value);
    onChange((next ? startOf(next) && next.prefix + startOf(next) : value) || undefined);
  }
  return (
    <span className="policy">
      <select id={id} name={name} value={chosen} onChange={(event) => choose(event.target.value)}>
        {initial === undefined && <option value="">Default</option>}
        {policy.choices.map((choice) => (
          <option key={choice}>{choice}</option>
        ))}
        {forms.map(({ pattern, text }) => (
          <option key={pattern} value={pattern}>
            {text}
          </option>
        ))}
      </select>
      {form && (
        <form.Control
          key={chosen}
          name={`${name}-value`}
          required
          placeholder={form.Control === Text ? form.variable : undefined}
          initial={startOf(form)}
          onChange={(value) => onChange(value && form.prefix + value)}
        />
      )}
    </span>
  );
}

export function PolicyControl({ policy, ...props }: ControlProps<string> & { policy: Schema["PolicyKey"] }) {
  const { choices, patterns } = policy;
  const { initial, onChange } = props;
  if (choices.length === 0 && patterns[0]) {
    const { Control } = formOf(patterns[0]);
    return <Control {...props} />;
  }
  if (patterns.length > 0) return <ChoiceOrPattern policy={policy} {...props} />;
  // A switch cannot show that the value is left to the server.
  if (initial !== undefined && [...choices].sort().join() === "off,on")
    return <Switch {...props} initial={initial === "on"} onChange={(on) => onChange(on ? "on" : "off")} />;
  return <Choice {...props} options={choices} />;
}

// A volume's JSON omits a policy that is off or does not apply.
export const policyOf = (volume: object, { key, choices }: Schema["PolicyKey"]) =>
  (volume as Record<string, string | undefined>)[key] || (choices.includes("off") ? "off" : undefined);
