// The frame around all pages. The URL's fragment selects the page, so deep links work under any path.
import { Fragment, useContext, useEffect, useSyncExternalStore } from "react";
import { request, roles, type Schema, UserContext, usePoll } from "./api";
import { Action, Input, NewPassword } from "./form";
import { Activity } from "./pages/activity";
import { Alerts } from "./pages/alerts";
import { Audit } from "./pages/audit";
import { Buckets } from "./pages/buckets";
import { Changes } from "./pages/changes";
import { Clients } from "./pages/clients";
import { Conflicts } from "./pages/conflicts";
import { Exports } from "./pages/exports";
import { Keys } from "./pages/keys";
import { Maintenance } from "./pages/maintenance";
import { Nodes } from "./pages/nodes";
import { Overview } from "./pages/overview";
import { Qos } from "./pages/qos";
import { Quotas } from "./pages/quotas";
import { Retention } from "./pages/retention";
import { Search } from "./pages/search";
import { Sites } from "./pages/sites";
import { Snapshots } from "./pages/snapshots";
import { Space } from "./pages/space";
import { Tenants } from "./pages/tenants";
import { Tier } from "./pages/tier";
import { Trash } from "./pages/trash";
import { Users } from "./pages/users";
import { Volumes } from "./pages/volumes";
import { WithTenantVolume } from "./volume-chooser";
import { Badge, Failure, headlineOf, Prose, sentence, toneOf } from "./widgets";

type Page = { hash: string; title: string; View: () => JSX.Element; needs?: Schema["Role"]; perVolume?: boolean };

const home: Page = { hash: "#/", title: "Overview", View: Overview };
const clusterSections: Record<string, Page[]> = {
  Monitor: [
    home,
    { hash: "#/alerts", title: "Alerts", View: Alerts },
    { hash: "#/activity", title: "Activity", View: Activity },
  ],
  Data: [
    { hash: "#/volumes", title: "Volumes", View: Volumes },
    { hash: "#/space", title: "Space", View: Space },
    { hash: "#/search", title: "Search", View: Search, needs: "admin" },
    { hash: "#/quotas", title: "Usage and quotas", View: Quotas },
    { hash: "#/snapshots", title: "Snapshots", View: Snapshots },
    { hash: "#/retention", title: "Retention", View: Retention },
    { hash: "#/sites", title: "Sites", View: Sites },
    { hash: "#/conflicts", title: "Conflicts", View: Conflicts, needs: "admin" },
    { hash: "#/changes", title: "Change feed", View: Changes },
    { hash: "#/trash", title: "Trash", View: Trash, needs: "admin" },
  ],
  Cluster: [
    { hash: "#/nodes", title: "Nodes and disks", View: Nodes },
    { hash: "#/tier", title: "Object store", View: Tier },
    { hash: "#/qos", title: "Quality of service", View: Qos },
    { hash: "#/maintenance", title: "Maintenance", View: Maintenance },
    { hash: "#/keys", title: "Encryption keys", View: Keys, needs: "admin" },
  ],
  Access: [
    { hash: "#/clients", title: "Clients", View: Clients },
    { hash: "#/exports", title: "NFS exports", View: Exports },
    { hash: "#/buckets", title: "S3 buckets", View: Buckets },
    { hash: "#/tenants", title: "Tenants", View: Tenants },
    { hash: "#/users", title: "Users", View: Users, needs: "admin" },
    { hash: "#/audit", title: "Audit log", View: Audit, needs: "admin" },
  ],
};

// These use only the routes that src/app/api/tenant_access.cpp opens to a tenant's users.
const tenantHome: Page = { hash: "#/", title: "Overview", View: Tenants };
const tenantSections: Record<string, Page[]> = {
  Monitor: [tenantHome, { hash: "#/qos", title: "Quality of service", View: Qos }],
  Data: [
    { hash: "#/volumes", title: "Volumes", View: Volumes },
    { hash: "#/quotas", title: "Quotas", View: Quotas, needs: "operator", perVolume: true },
    { hash: "#/snapshots", title: "Snapshots", View: Snapshots, perVolume: true },
    { hash: "#/trash", title: "Trash", View: Trash, needs: "admin", perVolume: true },
  ],
};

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
      {!user.name.startsWith("oidc:") && (
        <Action
          needs="viewer"
          label="Password"
          verb="Change"
          title="Change your password"
          submit={(values) => request("PUT", "/session/password", values)}
        >
          <p>You will be signed out everywhere.</p>
          <Input
            label="Current password"
            name="old_password"
            type="password"
            autoComplete="current-password"
            required
          />
          <NewPassword />
        </Action>
      )}
      <button type="button" onClick={() => request("DELETE", "/session")}>
        Sign out
      </button>
    </div>
  );
}

export function Shell() {
  const { role, tenant } = useContext(UserContext);
  const sections = tenant ? tenantSections : clusterSections;
  const isVisible = (page: Page) => roles.indexOf(role) >= roles.indexOf(page.needs ?? "viewer");
  const hash = useSyncExternalStore(onHashChange, () => location.hash);
  const current =
    Object.values(sections)
      .flat()
      .find((page) => page.hash === hash && isVisible(page)) ?? (tenant ? tenantHome : home);
  const { data: health, error } = usePoll<Schema["Health"]>(tenant ? null : "/health", 3);
  const [worst, ...others] = health?.problems ?? [];
  useEffect(() => {
    document.title = `${current.title} · ClaudeFS`;
    scrollTo(0, 0);
  }, [current]);
  return (
    <div className="shell">
      <aside>
        <Brand />
        <nav>
          {Object.entries(sections).map(([name, pages]) => (
            <Fragment key={name}>
              <span>{name}</span>
              {pages.filter(isVisible).map((page) => (
                <a key={page.hash} href={page.hash} aria-current={page === current && "page"}>
                  {page.title}
                </a>
              ))}
            </Fragment>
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
          {tenant && <output>Tenant {tenant}</output>}
          <Account />
        </header>
        <Failure error={error} />
        {worst && current.View !== Alerts && (
          <p role="alert" className={`notice ${toneOf(worst.kind)}`}>
            <strong>{headlineOf(worst)}.</strong> <Prose text={sentence(worst.evidence).replace(/\.?$/, ".")} />{" "}
            <a href="#/alerts">{others.length ? `See ${others.length} more` : "See what to do"}</a>
          </p>
        )}
        {current.perVolume ? (
          <WithTenantVolume>
            <current.View />
          </WithTenantVolume>
        ) : (
          <current.View />
        )}
      </main>
    </div>
  );
}
