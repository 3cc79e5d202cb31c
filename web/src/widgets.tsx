import { Fragment, type ReactNode, useState } from "react";
import { dateTime, sentence, size } from "./format";
import { linkTo } from "./route";

export function Card({ title, tools, children }: { title: string; tools?: ReactNode; children: ReactNode }) {
  return (
    <section className="card" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {tools && <div className="tools">{tools}</div>}
      </header>
      {children}
    </section>
  );
}

export function Stat({ title, value, children }: { title: string; value: string; children?: ReactNode }) {
  return (
    <Card title={title}>
      <p className="figure">{value}</p>
      <div className="muted">{children}</div>
    </Card>
  );
}

const tones = {
  good: ["in sync", "syncing", "healthy", "up", "active", "done", "required", "complete", "encrypted", "cleared"],
  bad: [
    "unavailable",
    "unreachable",
    "down",
    "failed",
    "denied",
    "revoked",
    "disconnected",
    "error",
    "locked",
    "critical",
  ],
  plain: ["info", "ready", "started"],
};

export function Badge({ state }: { state: string }) {
  const [tone] = Object.entries(tones).find(([, states]) => states.includes(state)) ?? ["warn"];
  return <span className={`badge ${tone}`}>{state}</span>;
}

const grave = ["unreachable", "no_quorum", "data_unreadable", "disk_failed", "journal_data_lost"];
export const toneOf = (problemKind: string) => (grave.includes(problemKind) ? "bad" : "warn");

// For an alert that a node reports, the cause only repeats the kind, such as `site_paused`.
export const headlineOf = ({ kind, cause }: Record<"kind" | "cause", string>) =>
  cause === `A node reports ${kind}` ? sentence(kind.replaceAll("_", " ")) : cause;

// `plain`: it shows progress, so being nearly full is not a warning.
export function Usage({ used, total, plain }: { used: number; total: number; plain?: boolean }) {
  if (!total) return <>{size(used)}</>;
  return (
    <label className="usage">
      {size(used)} <span className="muted">of {size(total)}</span>
      <progress className={!plain && used > 0.9 * total ? "bad" : ""} value={used} max={total} />
    </label>
  );
}

// What remains of a limit, below the figure of a Stat.
export function Limit({ used, limit, format }: { used: number; limit?: number; format: (value: number) => string }) {
  if (!limit) return <>No limit</>;
  return (
    <label>
      of {format(limit)}
      <progress className={used > 0.9 * limit ? "bad" : ""} value={used} max={limit} />
    </label>
  );
}

export const Time = ({ at }: { at: number }) => <time>{dateTime(at)}</time>;
export const VolumeLink = ({ name, tab = "" }: { name: string; tab?: string }) => (
  <a href={linkTo("volumes", name, tab)}>{name}</a>
);
export const NodeLink = ({ id }: { id: number }) => <a href={linkTo("nodes", id)}>Node {id}</a>;

export function Tabs({ tabs }: { tabs: { title: string; href: string; current: boolean }[] }) {
  return (
    <nav className="tabs" aria-label="Pages">
      {tabs.map(({ title, href, current }) => (
        <a key={href} href={href} aria-current={current && "page"}>
          {title}
        </a>
      ))}
    </nav>
  );
}

export function Facts({ facts }: { facts: Record<string, ReactNode> }) {
  return (
    <dl>
      {Object.entries(facts).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

// Text to paste into a terminal or a file.
export function Copyable({ text }: { text: string }) {
  const [copied, setCopied] = useState<string>();
  return (
    <div className="copyable">
      <pre>{text}</pre>
      <button type="button" onClick={() => navigator.clipboard.writeText(text).then(() => setCopied(text))}>
        {copied === text ? "Copied" : "Copy"}
      </button>
    </div>
  );
}

interface ChoiceProps {
  label: string;
  options: Record<string, string>; // the text of each value
  value: string;
  onChange: (value: string) => void;
}

export function Segments({ label, options, value, onChange }: ChoiceProps) {
  return (
    <fieldset className="segments" aria-label={label}>
      {Object.entries(options).map(([name, text]) => (
        <button key={name} type="button" aria-pressed={name === value} onClick={() => onChange(name)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

export function Dropdown({ label, options, value, onChange }: ChoiceProps) {
  return (
    <select aria-label={label} value={value} onChange={(event) => onChange(event.target.value)}>
      {Object.entries(options).map(([name, text]) => (
        <option key={name} value={name}>
          {text}
        </option>
      ))}
    </select>
  );
}

// The server's messages put commands in backticks.
export function Prose({ text }: { text: string }) {
  const parts = [...text.matchAll(/`([^`]+)`|[^`]+|`/g)];
  return parts.map(({ 0: whole, 1: code, index }) => (
    <Fragment key={index}>{code ? <code>{code}</code> : whole}</Fragment>
  ));
}

export function Failure({ error }: { error?: string }) {
  return error ? (
    <p role="alert" className="notice bad">
      <Prose text={error} />
    </p>
  ) : null;
}

export function Pending({ error }: { error?: string }) {
  return error ? <Failure error={error} /> : <p className="empty">Loading…</p>;
}
