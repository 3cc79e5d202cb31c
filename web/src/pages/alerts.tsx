import { type Schema, usePoll } from "../api";
import { Card, headlineOf, Pending, Prose, toneOf } from "../widgets";

export function Alerts() {
  const { data: health, error } = usePoll<Schema["Health"]>("/health", 3);
  const status = usePoll<Schema["Status"]>("/status", 3);
  return (
    <>
      <Card title="Diagnosis">
        {!health && <Pending error={error} />}
        {health?.problems.length === 0 && <p className="empty">No problem found.</p>}
        {health?.problems.map(({ kind, cause, evidence, fix }) => (
          <article key={cause + evidence} className={`notice ${toneOf(kind)}`}>
            <h3>{headlineOf({ kind, cause })}</h3>
            <p>
              <Prose text={evidence} />
            </p>
            {fix && (
              <p>
                <strong>Fix:</strong> <Prose text={fix} />
              </p>
            )}
          </article>
        ))}
      </Card>
      <Card title="Status alerts">
        {!status.data && <Pending error={status.error} />}
        {status.data?.alerts.length === 0 && <p className="empty">No alerts.</p>}
        {status.data?.alerts.map((text) => (
          <p key={text}>
            <Prose text={text} />
          </p>
        ))}
      </Card>
    </>
  );
}
