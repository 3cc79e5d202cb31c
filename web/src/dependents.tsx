// What goes with an object, for the dialog that deletes it.
import type { ReactNode } from "react";
import { useAll } from "./api";
import { count, plural } from "./format";

const shownNames = 5;

interface Props<T> {
  noun: string;
  path: string;
  allowed?: boolean; // whether this user may read the list
  where?: (item: T) => unknown;
  name: (item: T) => string;
}

// One kind. It shows nothing only once it knows that there is none.
export function Dependent<T>({ noun, path, allowed = true, where = () => true, name }: Props<T>) {
  const { data, error } = useAll<T>(allowed ? path : null);
  if (!allowed) return <li>any {noun}s</li>;
  if (!data) return <li>{`any ${noun}s (${error ? `they cannot be listed: ${error}` : "checking…"})`}</li>;
  const names = data.filter(where).map(name);
  if (names.length === 0) return null;
  const rest = names.length - shownNames;
  return (
    <li>
      <strong>{plural(names.length, noun)}</strong>: {names.slice(0, shownNames).join(", ")}
      {rest > 0 && ` and ${count(rest)} more`}
    </li>
  );
}

export function Dependents({ title, children }: { title: string; children: ReactNode }) {
  return (
    <div className="dependents">
      <p>{title}</p>
      <ul>{children}</ul>
    </div>
  );
}
