import { type Schema, usePoll } from "../api";
import { Card, Pending } from "../widgets";

export function Alerts() {
  const { data: health, error } = usePoll<Schema["Health"]>("/health", 3);
  const status = usePoll<Schema["Status"]>("/status", 3);
  return (
    <>
      <Card title="Diagnosis">
        {!health && <Pending error={error} />}
        {health?.problems.length === 0 && <p className="empty">No problem found.</p>}
        {health?.problems.map(({ cause, evidence, fix }) => (
          <article key={cause + evidence} className="notice warn">
            <h3>{cause}</h3>
            <p>{evidence}</p>
            {fix && (
              <p>
                <strong>Fix:</strong> {fix}
              </p>
            )}
          </article>
        ))}
      </Card>
      <Card title="Status alerts">
        {!status.data && <Pending error={status.error} />}
        {status.data?.alerts.length === 0 && <p className="empty">No alerts.</p>}
        {status.data?.alerts.map((text) => (
          <p key={text}>{text}</p>
        ))}
      </Card>
    </>
  );
}
