import { type ReactNode, useEffect, useLayoutEffect, useState } from "react";
import { getPages, type Page, useAll, usePoll, withQuery } from "./api";
import { count } from "./format";
import { useWidth } from "./use-width";
import { Card, Pending, Prose } from "./widgets";

const pageSize = 25;
const maxSorted = 10_000;
// With fewer pixels for each column, rows become cards, so that nothing scrolls out of sight.
const minColumnWidth = 120;

export interface Layout<T> {
  columns: Record<string, (row: T) => ReactNode>; // the one named "" has the row's actions
  sort?: Record<string, keyof T & string>; // the field by which a column sorts
  rowKey: (row: T) => string | number;
  empty?: string;
}

// A field, after "-" if descending. Empty for the server's own order.
interface Order {
  order: string;
  setOrder: (order: string) => void;
}

function Heading(props: Order & { name: string; field?: string; isNumber: boolean }) {
  const { name, field, order } = props;
  if (!field) return <th>{name}</th>;
  const [first, second] = props.isNumber ? [`-${field}`, field] : [field, `-${field}`];
  return (
    <th aria-sort={order === field ? "ascending" : order === `-${field}` ? "descending" : "none"}>
      <button type="button" onClick={() => props.setOrder(order === first ? second : first)}>
        {name}
      </button>
    </th>
  );
}

function Rows<T>({ rows, columns, sort, rowKey, empty, ...order }: Layout<T> & Order & { rows: T[] }) {
  const [frame, width] = useWidth();
  const entries = Object.entries(columns);
  // Long names can need more than the usual width.
  const [needed, setNeeded] = useState(entries.length * minColumnWidth);
  const isStacked = width < needed;
  useLayoutEffect(() => {
    const { scrollWidth = 0, clientWidth = 0 } = frame.current ?? {};
    if (!isStacked && clientWidth === width && scrollWidth > width) setNeeded(scrollWidth);
  });
  const heading = (name: string) => {
    const field = sort?.[name];
    const isNumber = !!field && rows.some((row) => typeof row[field] === "number");
    return <Heading key={name} {...order} name={name} field={field} isNumber={isNumber} />;
  };
  return (
    <div ref={frame} className={isStacked ? "rows stacked" : "rows"}>
      {rows.length === 0 ? (
        <p className="empty">
          <Prose text={empty ?? "Nothing found."} />
        </p>
      ) : (
        <table>
          <thead>
            <tr>{entries.map(([name]) => heading(name))}</tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={rowKey(row)}>
                {entries.map(([name, cell]) => (
                  <td key={name} data-label={name} className={name ? "" : "actions"}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}

function Pager({ offset, total, turnTo }: { offset: number; total: number; turnTo: (offset: number) => void }) {
  // Deletions can empty the last page.
  useEffect(() => {
    if (offset > 0 && offset >= total) turnTo(0);
  });
  if (total <= pageSize) return null;
  return (
    <footer>
      <span className="muted">
        {offset + 1}–{Math.min(total, offset + pageSize)} of {count(total)}
      </span>
      <button type="button" disabled={offset === 0} onClick={() => turnTo(offset - pageSize)}>
        Previous
      </button>
      <button type="button" disabled={offset + pageSize >= total} onClick={() => turnTo(offset + pageSize)}>
        Next
      </button>
    </footer>
  );
}

const collator = new Intl.Collator("en", { numeric: true });

// Rows without a value come last in both directions.
function sorted<T>(rows: T[], order: string): T[] {
  if (!order) return rows;
  const [sign, field] = (order.startsWith("-") ? [-1, order.slice(1)] : [1, order]) as [number, keyof T];
  const isMissing = (value: unknown) => Number(value === undefined || value === null);
  const compare = (a: unknown, b: unknown) =>
    isMissing(a) - isMissing(b) ||
    sign * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(`${a}`, `${b}`));
  return [...rows].sort((a, b) => compare(a[field], b[field]));
}

// Rows that the browser sorts and pages.
export function Table<T>(props: Layout<T> & { rows: T[] }) {
  const [{ order, offset }, setView] = useState({ order: "", offset: 0 });
  const rows = sorted(props.rows, order).slice(offset, offset + pageSize);
  return (
    <>
      <Rows {...props} rows={rows} order={order} setOrder={(order) => setView({ order, offset: 0 })} />
      <Pager offset={offset} total={props.rows.length} turnTo={(offset) => setView({ order, offset })} />
    </>
  );
}

// Reports its text when the typing pauses.
export function FilterInput({ label, onChange }: { label: string; onChange: (text: string) => void }) {
  const [typed, setTyped] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => onChange(typed.trim()), 300);
    return () => clearTimeout(timer);
  }, [typed, onChange]);
  return (
    <input type="search" aria-label={label} placeholder={label} onChange={(event) => setTyped(event.target.value)} />
  );
}

interface ListProps<T> extends Layout<T> {
  title: string;
  path: string;
  refresh?: number;
  tools?: ReactNode;
}

const getSortable = <T,>(path: string) => getPages<T>(path, maxSorted);

// Rows that the server filters and pages. It does not sort, so for that the browser loads them all.
export function List<T>(props: ListProps<T> & { filter?: boolean }) {
  const [filter, setFilter] = useState("");
  const [order, setOrder] = useState("");
  const selection = withQuery(props.path, { q: filter });
  const view = `${order} ${selection}`;
  const [turned, turn] = useState({ view, offset: 0 });
  const offset = turned.view === view ? turned.offset : 0;
  const path = order ? selection : withQuery(selection, { offset, limit: pageSize });
  const { data, error } = usePoll<Page<T>>(path, props.refresh, order ? getSortable : undefined);
  const tools = (
    <>
      {props.filter !== false && <FilterInput label="Filter" onChange={setFilter} />}
      {props.tools}
    </>
  );
  return (
    <Card title={props.title} tools={tools}>
      {data ? (
        <>
          <Rows
            {...props}
            rows={order ? sorted(data.items, order).slice(offset, offset + pageSize) : data.items}
            empty={filter ? undefined : props.empty}
            order={order}
            setOrder={setOrder}
          />
          <Pager
            offset={offset}
            total={order ? data.items.length : data.total}
            turnTo={(offset) => turn({ view, offset })}
          />
          {data.items.length >= maxSorted && data.total > maxSorted && (
            <p className="notice warn">
              Only {count(maxSorted)} of {count(data.total)} rows are sorted. Narrow them with a filter.
            </p>
          )}
          {data.complete === false && <p className="muted">Older records may match too. Narrow the filters.</p>}
        </>
      ) : (
        <Pending error={error} />
      )}
    </Card>
  );
}

// The rows of a cluster-wide list that belong to one volume or node.
export function Sublist<T>(props: ListProps<T> & { where: (row: T) => boolean }) {
  const { data, error } = useAll<T>(props.path, props.refresh);
  return (
    <Card title={props.title} tools={props.tools}>
      {data ? <Table {...props} rows={data.filter(props.where)} /> : <Pending error={error} />}
    </Card>
  );
}

// The cluster's whole list, or only the part for `volume`, which needs no column that names it.
export function ListByVolume<T>(props: ListProps<T> & { volume?: string; volumeOf: (row: T) => string }) {
  const { volume, volumeOf } = props;
  if (volume === undefined) return <List {...props} />;
  const { Volume: _, ...columns } = props.columns;
  const path = withQuery(props.path, { q: volume });
  return <Sublist {...props} columns={columns} path={path} where={(row) => volumeOf(row) === volume} />;
}
