import { type ReactNode, useEffect, useState } from "react";
import { type Page, usePoll } from "./api";
import { count } from "./format";
import { Card, Pending, Prose } from "./widgets";

const pageSize = 25;

interface Layout<T> {
  columns: Record<string, (row: T) => ReactNode>;
  rowKey: (row: T) => string | number;
  empty?: string;
}

export function Table<T>({ rows, columns, rowKey, empty }: Layout<T> & { rows: T[] }) {
  if (rows.length === 0)
    return (
      <p className="empty">
        <Prose text={empty ?? "Nothing found."} />
      </p>
    );
  const entries = Object.entries(columns);
  return (
    <div className="scroll">
      <table>
        <thead>
          <tr>
            {entries.map(([name]) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)}>
              {entries.map(([name, cell]) => (
                <td key={name} className={name ? "" : "actions"}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

// A table that the server filters and pages.
export function List<T>(
  props: Layout<T> & { title: string; path: string; refresh?: number; tools?: ReactNode; filter?: boolean },
) {
  const [typed, setTyped] = useState("");
  const [{ filter, offset }, setView] = useState({ filter: "", offset: 0 });
  useEffect(() => {
    if (typed === filter) return;
    const timer = setTimeout(() => setView({ filter: typed, offset: 0 }), 300);
    return () => clearTimeout(timer);
  }, [typed, filter]);
  const query = new URLSearchParams({ q: filter, offset: `${offset}`, limit: `${pageSize}` });
  const { data, error } = usePoll<Page<T>>(
    `${props.path}${props.path.includes("?") ? "&" : "?"}${query}`,
    props.refresh,
  );
  const turn = (pages: number) => setView({ filter, offset: offset + pages * pageSize });
  const tools = (
    <>
      {props.filter !== false && (
        <input
          type="search"
          aria-label="Filter"
          placeholder="Filter"
          onChange={(event) => setTyped(event.target.value)}
        />
      )}
      {props.tools}
    </>
  );
  return (
    <Card title={props.title} tools={tools}>
      {data ? (
        <Table {...props} rows={data.items} empty={filter ? undefined : props.empty} />
      ) : (
        <Pending error={error} />
      )}
      {data && (offset > 0 || data.total > pageSize) && (
        <footer>
          <span className="muted">
            {offset + 1}–{offset + data.items.length} of {count(data.total)}
          </span>
          <button type="button" disabled={offset === 0} onClick={() => turn(-1)}>
            Previous
          </button>
          <button type="button" disabled={offset + pageSize >= data.total} onClick={() => turn(1)}>
            Next
          </button>
        </footer>
      )}
    </Card>
  );
}
