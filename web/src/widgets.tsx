import type { ReactNode } from "react";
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

const good = ["healthy", "up", "active", "done"];
const bad = ["unavailable", "unreachable", "down", "failed", "denied"];

export function Badge({ state }: { state: string }) {
  return (
    <span className={`badge ${good.includes(state) ? "good" : bad.includes(state) ? "bad" : "warn"}`}>{state}</span>
  );
}

export function Usage({ used, total }: { used: number; total: number }) {
  if (!total) return <>{size(used)}</>;
  return (
    <label className="usage">
      {size(used)} <span className="muted">of {size(total)}</span>
      <progress className={used > 0.9 * total ? "bad" : ""} value={used} max={total} />
    </label>
  );
}

export function Failure({ error }: { error?: string }) {
  return error ? (
    <p role="alert" className="notice bad">
      {error}
    </p>
  ) : null;
}

export function Pending({ error }: { error?: string }) {
  return error ? <Failure error={error} /> : <p className="empty">Loading…</p>;
}
