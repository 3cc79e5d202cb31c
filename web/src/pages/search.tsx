import { type FormEvent, useState } from "react";
import { type Schema, usePoll, volumePath } from "../api";
import { asOptions, digitsOnly, Input, type Values } from "../form";
import { count, plural, size } from "../format";
import { Table } from "../table";
import { Treemap } from "../treemap";
import { Card, Dropdown, Pending } from "../widgets";

const kinds = {
  du: "Directory sizes",
  find: "Find files",
  users: "Largest users",
  stale: "Stale data",
  growth: "Growth",
  sql: "SQL",
};
const example = `SELECT extension, count(*) AS files, sum(size) AS size
FROM files WHERE type = 'file'
GROUP BY extension ORDER BY size DESC`;

function cell(column: string, value: unknown) {
  if (column === "path") return <span className="text">{`${value}`}</span>;
  if (typeof value !== "number") return `${value ?? ""}`;
  if (column === "size" || column === "allocated") return (value < 0 ? "−" : "") + size(Math.abs(value));
  return column === "files" ? count(value) : value;
}

function Results({ volume, query, open }: { volume: string; query: Values; open: (path: string) => void }) {
  const route = `${volumePath(volume)}/search?${new URLSearchParams(query)}`;
  const { data, error } = usePoll<Schema["SearchResult"]>(route);
  if (!data) return <Pending error={error} />;
  const { rows } = data;
  const names = data.columns.filter((name) => query.kind === "sql" || name !== "path_bytes");
  const columns = names.map((name) => [name, (row: (typeof rows)[0]) => cell(name, row[name])]);
  const [top, ...children] = data.rows.map(({ path, allocated }) => ({
    name: `${path}`,
    bytes: Number(allocated),
    open: () => open(`${path}`),
  }));
  const age = <span className={data.age_seconds > 60 ? "badge warn" : "muted"}>as of {data.age_seconds} s ago</span>;
  return (
    <Card title={(data.truncated ? "The first " : "") + plural(rows.length, "row")} tools={age}>
      {query.kind === "du" && top && children.length > 0 && <Treemap root={{ ...top, children }} />}
      <Table
        rows={rows}
        columns={Object.fromEntries(columns)}
        sort={asOptions(names)}
        rowKey={(row) => rows.indexOf(row)}
      />
    </Card>
  );
}

export function Search({ volume: { name: volume } }: { volume: Schema["Volume"] }) {
  const [{ query, run }, setSearch] = useState({ query: { kind: "du" } as Values, run: 0 });
  const search = (next: Values) => setSearch({ query: next, run: run + 1 });
  const { kind = "du" } = query;
  function onSubmit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    search({ kind, ...(Object.fromEntries(new FormData(event.currentTarget)) as Values) });
  }
  const tools = (
    <Dropdown label="Question" options={kinds} value={kind} onChange={(kind) => search({ kind, sql: example })} />
  );
  return (
    <>
      <Card title="Search the index" tools={tools}>
        <form key={kind} className="inline" onSubmit={onSubmit}>
          {kind === "sql" && (
            <textarea aria-label="SQL" name="sql" rows={4} spellCheck={false} defaultValue={example} />
          )}
          {kind !== "sql" && kind !== "growth" && (
            <Input key={query.path} label="Directory" name="path" placeholder="/" defaultValue={query.path} />
          )}
          {kind === "find" && (
            <>
              <Input label="Name" name="name" placeholder="*.ckpt" />
              <Input label="Owner's uid" name="uid" {...digitsOnly} />
              <Input label="Days unmodified" name="days" {...digitsOnly} />
            </>
          )}
          {kind === "stale" && <Input label="Days unused" name="days" {...digitsOnly} placeholder="180" />}
          {kind === "growth" && <Input label="Days" name="days" {...digitsOnly} placeholder="30" />}
          <button type="submit" className="primary">
            Search
          </button>
        </form>
      </Card>
      <Results key={run} volume={volume} query={query} open={(path) => search({ kind, path })} />
    </>
  );
}
