import { type Schema, useAll, usePoll } from "../api";
import { dateTime } from "../format";
import { Operation } from "../operation";
import { Table } from "../table";
import { Badge, Card, headlineOf, Pending, Prose, Time, toneOf } from "../widgets";
import { Description, Subject } from "./events";
import { Silence } from "./silences";

// The status has no times, but it is immediate and needs no quorum.
function StatusAlerts() {
  const { data, error } = usePoll<Schema["Status"]>("/status", 3);
  if (!data) return <Pending error={error} />;
  if (data.alerts.length === 0) return <p className="empty">No alerts.</p>;
  return data.alerts.map((text) => (
    <p key={text}>
      <Prose text={text} />
    </p>
  ));
}

function RaisedAlerts() {
  const alerts = useAll<Schema["Alert"]>("/alerts", 5).data;
  if (!alerts?.length) return <StatusAlerts />;
  return (
    <Table
      rows={alerts}
      rowKey={({ kind, node, volume, text }) => `${kind} ${node} ${volume ?? (node ? "" : text)}`}
      sort={{ Since: "since", Severity: "severity" }}
      columns={{
        Since: (alert) => <Time at={alert.since} />,
        Severity: (alert) => <Badge state={alert.severity} />,
        Concerns: (alert) => <Subject {...alert} />,
        Alert: ({ silenced_until: until, ...alert }) => (
          <Description {...alert} note={until ? `silenced until ${dateTime(until)}` : ""} />
        ),
        "": ({ kind, node, silenced_until }) =>
          !silenced_until && (
            <Silence
              label="Silence"
              title={`Silence all ${kind} alerts${node ? ` on node ${node}` : ""}`}
              given={{ kind, node: node ?? undefined }}
            />
          ),
      }}
    />
  );
}

export function Alerts() {
  const { data: health, error } = usePoll<Schema["Health"]>("/health", 3);
  const test = (
    <Operation route="POST /alerts/test" label="Test notifications" verb="Send" title="Send a test event">
      <p>
        The servers send it to the webhook and the mail command of their <code>server.toml</code>.
      </p>
    </Operation>
  );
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
      <Card title="Raised alerts" tools={test}>
        <RaisedAlerts />
      </Card>
    </>
  );
}
