// Numbers with a unit.
import { useState } from "react";
import type { ControlProps } from "./controls";

type Units = Record<string, number>; // smallest first, in multiples of what the API takes

const bytes: Units = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40, PiB: 2 ** 50 };

// For each unit of the API, those that a form offers, and the one that an empty field starts with.
const scales: Record<string, [Units, string]> = {
  bytes: [bytes, "GiB"],
  "bytes/s": [{ "B/s": 1, "KiB/s": 2 ** 10, "MiB/s": 2 ** 20, "GiB/s": 2 ** 30 }, "MiB/s"],
  "1/s": [{ "per second": 1 }, "per second"],
  microseconds: [{ µs: 1, ms: 1000, s: 1e6 }, "ms"],
  seconds: [{ seconds: 1, minutes: 60, hours: 3600, days: 86_400 }, "hours"],
  minutes: [{ minutes: 1, hours: 60, days: 1440 }, "minutes"],
  hours: [{ hours: 1, days: 24 }, "hours"],
  days: [{ days: 1 }, "days"],
};

interface AmountProps extends Omit<ControlProps<[string, string]>, "initial" | "onChange"> {
  units: Record<string, string>; // the text of each unit
  initial: [string, string]; // the number and its unit
  check: (number: string, unit: string) => string | undefined; // why a plain number is refused
  onChange: (number: string, unit: string) => void; // with "" while it is refused
}

// Not an input of type "number": browsers drop the keys that they do not expect, which makes 1 of 1M and 25 of 2,5.
function Amount({ units, initial, check, onChange, ...rest }: AmountProps) {
  const [[number, unit], setState] = useState(initial);
  function problemOf(typed: string, unit: string) {
    if (typed === "" || (typed === initial[0] && unit === initial[1])) return "";
    if (!/^(\d+|\d*\.\d+)$/.test(typed.trim())) return "Write digits only, with a point before any decimals.";
    return check(typed.trim(), unit) ?? "";
  }
  function update(number: string, unit: string) {
    setState([number, unit]);
    onChange(problemOf(number, unit) ? "" : number.trim(), unit);
  }
  const problem = problemOf(number, unit);
  const options = Object.entries(units);
  return (
    <span className="amount">
      <input
        {...rest}
        ref={(input) => input?.setCustomValidity(problem)}
        inputMode="decimal"
        autoComplete="off"
        aria-invalid={!!problem}
        value={number}
        onChange={(event) => update(event.target.value, unit)}
      />
      {options.length > 1 ? (
        <select
          name={`${rest.name}-unit`}
          aria-label="Unit"
          value={unit}
          onChange={(event) => update(number, event.target.value)}
        >
          {options.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      ) : (
        units[unit] && <span className="muted">{units[unit]}</span>
      )}
      {problem && <small className="refusal">{problem}</small>}
    </span>
  );
}

const wholeNumber = "Write a whole number, without separators.";
const namesOf = (units: Units) => Object.fromEntries(Object.keys(units).map((name) => [name, name]));

interface QuantityProps extends ControlProps<number> {
  unit?: string;
  min?: number;
  max?: number;
  decimal?: boolean;
}

// For the API's numbers. The initial value appears in the largest unit that shows it exactly.
export function Quantity({ unit = "", min = 0, max, decimal, initial, onChange, ...rest }: QuantityProps) {
  const [units, usual] = scales[unit] ?? [{ [unit]: 1 }, unit];
  const factor = (name: string) => units[name] ?? 1;
  const exact = Object.keys(units).filter((name) => initial && initial % factor(name) === 0);
  const shown = exact.at(-1) ?? usual;
  const sentValue = (number: string, name: string) =>
    decimal ? Number(number) : Math.round(Number(number) * factor(name));
  function check(number: string, name: string) {
    const [typed, value] = [Number(number) * factor(name), sentValue(number, name)];
    if (!decimal && factor(name) === 1 && number.includes(".")) return wholeNumber;
    // 1.1 GiB is close enough to whole bytes. 0.1 days is not to whole hours, and 0 would mean "no limit".
    if (Math.abs(value - typed) > typed / 1000) return `This is not a whole number of ${unit}.`;
    if (value < min) return `The least is ${min} ${unit}`.trim();
    if (max !== undefined && value > max && max <= Number.MAX_SAFE_INTEGER) return `The most is ${max} ${unit}`.trim();
    if (value >= 2 ** 63 || Number(number) > Number.MAX_SAFE_INTEGER) return "This is too large.";
  }
  return (
    <Amount
      {...rest}
      units={namesOf(units)}
      initial={[initial === undefined ? "" : `${initial / factor(shown)}`, shown]}
      check={check}
      onChange={(number, name) => onChange(number === "" ? undefined : sentValue(number, name))}
    />
  );
}

// For values that the API takes as text, such as 7d or 10GiB.
function Suffixed(props: ControlProps<string> & { units: Record<string, string>; usual: string }) {
  const { units, usual, initial, onChange, ...rest } = props;
  const [, number = "", suffix] = /^([\d.]+) ?(.*)$/.exec(initial ?? "") ?? [];
  const unit = suffix ?? usual;
  return (
    <Amount
      {...rest}
      units={{ ...units, [unit]: units[unit] ?? unit }}
      initial={[number, unit]}
      check={(number) => (number.includes(".") ? wholeNumber : undefined)}
      onChange={(number, unit) => onChange(number === "" ? undefined : number + unit)}
    />
  );
}

const times = { m: "minutes", h: "hours", d: "days", w: "weeks", y: "years" };
export const Duration = (props: ControlProps<string>) => <Suffixed {...props} units={times} usual="d" />;
export const Days = (props: ControlProps<string>) => <Suffixed {...props} units={{ "": "days" }} usual="" />;
export const Size = (props: ControlProps<string>) => <Suffixed {...props} units={namesOf(bytes)} usual="GiB" />;
