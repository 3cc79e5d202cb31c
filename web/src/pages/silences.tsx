import type { Schema } from "../api";
import { Operation } from "../operation";
import { List } from "../table";
import { NodeLink, Time } from "../widgets";

// For one alert or node if `given` names it.
export function Silence({
  label,
  title,
  given,
}: {
  label: string;
  title: string;
  given?: { kind?: string; node?: number };
}) {
  return (
    <Operation
      route="POST /silences"
      label={label}
      verb="Silence"
      title={title}
      given={given}
      only={given && ["duration", "reason"]}
      current={{ duration: "2h" }}
    >
      <p>This stops webhooks and mail. The alerts still show here, and the cluster's state does not change.</p>
    </Operation>
  );
}

export function Silences() {
  return (
    <List<Schema["Silence"]>
      title="Silences"
      path="/silences"
      refresh={10}
      filter={false}
      tools={<Silence label="New silence" title="New silence" />}
      empty="No alert is silenced."
      rowKey={(silence) => silence.id}
      sort={{ Until: "until", By: "user" }}
      columns={{
        Alerts: (silence) => (silence.kind ? <code>{silence.kind}</code> : "All kinds"),
        Node: (silence) => (silence.node ? <NodeLink id={silence.node} /> : "Any"),
        Until: (silence) => <Time at={silence.until} />,
        By: (silence) => silence.user,
        Reason: (silence) => <span className="text">{silence.reason || "–"}</span>,
        "": (silence) => (
          <Operation route="DELETE /silences/{id}" at={silence.id} verb="End" title="End this silence">
            <p>Its alerts go to the webhook and the mail command again.</p>
          </Operation>
        ),
      }}
    />
  );
}
