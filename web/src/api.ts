// Calls the REST API. URLs are relative and pages poll, so the UI works behind any reverse proxy.
import type { components } from "api-schema";
import { createContext, useContext, useEffect, useState } from "react";

export type Schema = components["schemas"];
export type Page<T> = { items: T[]; total: number; complete?: boolean };
export type Polled<T> = { data?: T; error?: string };

// "changed": something was modified. "signed-out": the session has ended. "volume-chosen".
export const events = new EventTarget();
// A 401 says nothing about a session that began after the request.
let signIns = 0;

export async function request<T>(method: string, path: string, body?: object): Promise<T> {
  const headers = { "Content-Type": "application/json" };
  // Without a timeout, a frozen gateway would leave its last "healthy" on the page.
  const signal = AbortSignal.timeout(path === "/health" ? 15_000 : 300_000);
  const signInsBefore = signIns;
  const response = await fetch(`api/v1${path}`, { method, headers, signal, body: JSON.stringify(body) }).catch(() => {
    throw new Error("The gateway does not answer.");
  });
  if (response.status === 401 && signIns === signInsBefore) events.dispatchEvent(new Event("signed-out"));
  if (!response.ok) {
    const error: Schema["Error"] | null = await response.json().catch(() => null);
    throw new Error(error?.message ?? `HTTP status ${response.status}`);
  }
  if (method === "POST" && path === "/session") ++signIns;
  if (method !== "GET") events.dispatchEvent(new Event("changed"));
  return response.json();
}

const get = <T>(path: string) => request<T>("GET", path);

// Adds the parameters that have a value.
export function withQuery(path: string, parameters: Record<string, unknown>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== undefined && value !== "");
  const query = new URLSearchParams(given.map(([name, value]) => [name, `${value}`]));
  return given.length ? `${path}${path.includes("?") ? "&" : "?"}${query}` : path;
}

export const volumePath = (volume: string) => `/volumes/${encodeURIComponent(volume)}`;

// Loads `path` now, after each change, and every so many seconds. An error replaces the data, which would be stale.
// A null path loads nothing.
export function usePoll<T>(path: string | null, seconds?: number, read: (path: string) => Promise<T> = get): Polled<T> {
  const [state, setState] = useState({});
  useEffect(() => {
    let timer: number | undefined;
    let latest = 0;
    async function load() {
      if (path === null) return;
      clearTimeout(timer);
      const attempt = ++latest;
      const result = await read(path).then(
        (data) => ({ data }),
        (error: Error) => ({ error: error.message }),
      );
      if (attempt !== latest) return;
      setState(result);
      if (seconds) timer = window.setTimeout(load, seconds * 1000);
    }
    load();
    events.addEventListener("changed", load);
    return () => {
      ++latest;
      clearTimeout(timer);
      events.removeEventListener("changed", load);
    };
  }, [path, seconds, read]);
  return state;
}

// Joins the pages of a list, until it has `max` items.
export async function getPages<T>(path: string, max = Number.POSITIVE_INFINITY): Promise<Page<T>> {
  const items: T[] = [];
  for (;;) {
    const page = await get<Page<T>>(withQuery(path, { offset: items.length, limit: 1000 }));
    items.push(...page.items);
    if (items.length >= Math.min(page.total, max) || page.items.length === 0) return { ...page, items };
  }
}

const getAll = async <T>(path: string) => (await getPages<T>(path)).items;
export const useAll = <T>(path: string | null, seconds?: number) => usePoll<T[]>(path, seconds, getAll);

export const roles: Schema["Role"][] = ["viewer", "operator", "admin"];
export const UserContext = createContext<Schema["User"]>({ name: "", role: "viewer" });

// The tenant to which the user is confined, if any.
export const useTenant = () => useContext(UserContext).tenant;

export function useIsClusterAdmin(): boolean {
  const { role, tenant } = useContext(UserContext);
  return role === "admin" && !tenant;
}

// The server's table of operations and volume policies. Forms and rights come from it.
export const OperationsContext = createContext<Schema["Operations"]>({ operations: [], policies: [] });

// Finds an operation by its route, such as "DELETE /volumes/{volume}".
export function useOperations(): (route: string) => Schema["Operation"] {
  const { operations } = useContext(OperationsContext);
  return (route) => {
    const found = operations.find(({ method, path }) => `${method} ${path}` === route);
    if (!found) throw new Error(`The gateway has no operation ${route}.`);
    return found;
  };
}

export const useMay = (route: string) => useOperations()(route).allowed;
