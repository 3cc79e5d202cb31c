// Calls the REST API. URLs are relative and pages poll, so the UI works behind any reverse proxy.
import type { components } from "api-schema";
import { createContext, useContext, useEffect, useState } from "react";

export type Schema = components["schemas"];
export type Page<T> = { items: T[]; total: number };

// "changed": something was modified. "signed-out": the session has ended.
export const events = new EventTarget();

export async function request<T>(method: string, path: string, body?: object): Promise<T> {
  const headers = { "Content-Type": "application/json" };
  // Without a timeout, a frozen gateway would leave its last "healthy" on the page.
  const signal = AbortSignal.timeout(path === "/health" ? 15_000 : 300_000);
  const response = await fetch(`api/v1${path}`, { method, headers, signal, body: JSON.stringify(body) }).catch(() => {
    throw new Error("The gateway does not answer.");
  });
  if (response.status === 401) events.dispatchEvent(new Event("signed-out"));
  if (!response.ok) {
    const error: Schema["Error"] | null = await response.json().catch(() => null);
    throw new Error(error?.message ?? `HTTP status ${response.status}`);
  }
  if (method !== "GET") events.dispatchEvent(new Event("changed"));
  return response.json();
}

// Loads `path` now, after each change, and every so many seconds. An error replaces the data, which would be stale.
// A null path loads nothing.
export function usePoll<T>(path: string | null, seconds?: number): { data?: T; error?: string } {
  const [state, setState] = useState({});
  useEffect(() => {
    let timer: number | undefined;
    let latest = 0;
    async function load() {
      if (path === null) return;
      clearTimeout(timer);
      const attempt = ++latest;
      const result = await request<T>("GET", path).then(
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
  }, [path, seconds]);
  return state;
}

export const roles: Schema["Role"][] = ["viewer", "operator", "admin"];
export const UserContext = createContext<Schema["User"]>({ name: "", role: "viewer" });

// The tenant to which the user is confined, if any.
export const useTenant = () => useContext(UserContext).tenant;

export function useHasRole(role: Schema["Role"]): boolean {
  return roles.indexOf(useContext(UserContext).role) >= roles.indexOf(role);
}
