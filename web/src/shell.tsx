// The frame around all pages. The URL's fragment selects the page, so deep links work under any path.
import { useContext, useEffect, useSyncExternalStore } from "react";
import { request, type Schema, UserContext, useHasRole, usePoll } from "./api";
import { Action, Input, NewPassword } from "./form";
import { Activity } from "./pages/activity";
import { Alerts } from "./pages/alerts";
import { Audit } from "./pages/audit";
import { Nodes } from "./pages/nodes";
import { Overview } from "./pages/overview";
import { Quotas } from "./pages/quotas";
import { Tier } from "./pages/tier";
import { Trash } from "./pages/trash";
import { Users } from "./pages/users";
import { Volumes } from "./pages/volumes";
import { Badge, Failure } from "./widgets";

const home = { hash: "#/", title: "Overview", View: Overview };
const commonPages = [
  home,
  { hash: "#/alerts", title: "Alerts", View: Alerts },
  { hash: "#/activity", title: "Activity", View: Activity },
  { hash: "#/nodes", title: "Nodes and disks", View: Nodes },
  { hash: "#/volumes", title: "Volumes", View: Volumes },
  { hash: "#/quotas", title: "Usage and quotas", View: Quotas },
  { hash: "#/tier", title: "Object store", View: Tier },
];
const adminPages = [
  { hash: "#/trash", title: "Trash", View: Trash },
  { hash: "#/users", title: "Users", View: Users },
  { hash: "#/audit", title: "Audit log", View: Audit },
];

function onHashChange(listener: () => void) {
  addEventListener("hashchange", listener);
  return () => removeEventListener("hashchange", listener);
}

export function Brand() {
  return (
    <p className="brand">
      <img src="icon.svg" alt="" /> ClaudeFS
    </p>
  );
}

function Account() {
  const user = useContext(UserContext);
  return (
    <div className="account">
      <span className="muted" title={`Role: ${user.role}`}>
        {user.name}
      </span>
      <Action
        needs="viewer"
        label="Password"
        verb="Change"
        title="Change your password"
        submit={(values) => request("PUT", "/session/password", values)}
      >
        <p>You will be signed out everywhere.</p>
        <Input label="Current password" name="old_password" type="password" autoComplete="current-password" required />
        <NewPassword />
      </Action>
      <button type="button" onClick={() => request("DELETE", "/session")}>
        Sign out
      </button>
    </div>
  );
}

export function Shell() {
  const pages = useHasRole("admin") ? [...commonPages, ...adminPages] : commonPages;
  const hash = useSyncExternalStore(onHashChange, () => location.hash);
  const current = pages.find((page) => page.hash === hash) ?? home;
  const { data: health, error } = usePoll<Schema["Health"]>("/health", 3);
  const [worst, ...others] = health?.problems ?? [];
  useEffect(() => {
    document.title = `${current.title} · ClaudeFS`;
  }, [current]);
  return (
    <div className="shell">
      <aside>
        <Brand />
        <nav>
          {pages.map((page) => (
            <a key={page.hash} href={page.hash} aria-current={page === current && "page"}>
              {page.title}
            </a>
          ))}
        </nav>
      </aside>
      <main>
        <header>
          <h1>{current.title}</h1>
          {health && (
            <output>
              {health.name} <Badge state={health.state} />
            </output>
          )}
          <Account />
        </header>
        <Failure error={error} />
        {worst && current.View !== Alerts && (
          <p role="alert" className="notice warn">
            <strong>{worst.cause}.</strong> {worst.evidence}{" "}
            <a href="#/alerts">{others.length ? `See ${others.length} more` : "See what to do"}</a>
          </p>
        )}
        <current.View />
      </main>
    </div>
  );
}
