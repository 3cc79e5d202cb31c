import { Fragment, type ReactNode } from "react";
import { size } from "./format";

export function Card({ title, tools, children }: { title: string; tools?: ReactNode; children: ReactNode }) {
  return (
    <section className="card" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {tools}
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

const good = ["in sync", "syncing", "healthy", "up", "active", "done", "required", "complete", "encrypted"];
const bad = ["unavailable", "unreachable", "down", "failed", "denied", "revoked", "disconnected", "error", "locked"];

export function Badge({ state }: { state: string }) {
  return (
    <span className={`badge ${good.includes(state) ? "good" : bad.includes(state) ? "bad" : "warn"}`}>{state}</span>
  );
}

const grave = ["unreachable", "no_quorum", "data_unreadable", "disk_failed", "journal_data_lost"];
export const toneOf = (problemKind: string) => (grave.includes(problemKind) ? "bad" : "warn");

export const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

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
