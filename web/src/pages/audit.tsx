import type { Schema } from "../api";
import { dateTime } from "../format";
import { List } from "../table";
import { Badge } from "../widgets";

function details(record: Schema["AuditRecord"]): string {
  const pairs = Object.entries(record.arguments).map(([name, value]) => `${name}=${value}`);
  return `${pairs.join(" ")}\n${record.error}`.trim();
}

export function Audit() {
  return (
    <List<Schema["AuditRecord"]>
      title="Recent changes and sign-ins"
      path="/audit"
      tools={<a href="api/v1/audit/export">Download this gateway's records</a>}
      rowKey={(record) => record.id}
      columns={{
        Time: (record) => dateTime(record.time),
        User: (record) => record.user,
        From: (record) => record.from,
        Action: (record) => (
          <>
            <code>{record.action}</code>
            <span className="text muted">{details(record)}</span>
          </>
        ),
        Outcome: (record) => <Badge state={record.outcome} />,
      }}
    />
  );
}
