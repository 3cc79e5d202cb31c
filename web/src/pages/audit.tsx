import { useState } from "react";
import { type Schema, volumePath, withQuery } from "../api";
import { asOptions } from "../form";
import { FilterInput, List } from "../table";
import { Badge, Dropdown, Time } from "../widgets";
import { changeColumns } from "./changes";
import { ages } from "./events";

function details(record: Schema["AuditRecord"]): string {
  const text = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));
  const pairs = Object.entries(record.arguments).map(([name, value]) => `${name}=${text(value)}`);
  return `${pairs.join(" ")}\n${record.error}`.trim();
}

function useAuditFilters() {
  const [since, setSince] = useState("");
  const [user, setUser] = useState("");
  const inputs = (
    <>
      <FilterInput label="User" onChange={setUser} />
      <Dropdown label="Period" options={ages} value={since} onChange={setSince} />
    </>
  );
  return [{ since, user }, inputs] as const;
}

const outcomes = { "": "Any outcome", ...asOptions(["done", "failed", "denied", "started"]) };

export function Audit() {
  const [filters, inputs] = useAuditFilters();
  const [outcome, setOutcome] = useState("");
  const tools = (
    <>
      {inputs}
      <Dropdown label="Outcome" options={outcomes} value={outcome} onChange={setOutcome} />
    </>
  );
  return (
    <>
      <List<Schema["AuditRecord"]>
        title="Changes and sign-ins"
        path={withQuery("/audit", { ...filters, outcome })}
        tools={tools}
        rowKey={(record) => record.id}
        sort={{ Time: "time", User: "user", Action: "action", Outcome: "outcome" }}
        columns={{
          Time: (record) => <Time at={record.time} />,
          User: ({ user, from, token }) => (
            <>
              {user}
              <span className="side muted">{from}</span>
              {token && <span className="side muted">token {token}</span>}
            </>
          ),
          Outcome: (record) => <Badge state={record.outcome} />,
          Action: (record) => (
            <span className="text">
              <code>{record.action}</code>
              <span className="muted">{`\n${details(record)}`}</span>
            </span>
          ),
        }}
      />
      <p className="muted">
        The newest 2,000 matches are listed. <a href="api/v1/audit/export">Download this gateway's records</a>
      </p>
    </>
  );
}

export function VolumeAudit({ volume }: { volume: Schema["Volume"] }) {
  const [filters, inputs] = useAuditFilters();
  const [path, setPath] = useState("");
  return (
    <List<Schema["FileAudit"]>
      title="File changes and opens"
      path={withQuery(`${volumePath(volume.name)}/audit`, { ...filters, path })}
      filter={false}
      tools={
        <>
          <FilterInput label="Path" onChange={setPath} />
          {inputs}
        </>
      }
      empty={volume.audit ? undefined : "Nothing found. This volume's audit log is off."}
      rowKey={(record) => record.seq}
      columns={changeColumns}
    />
  );
}
