// The menu's sections, and the pages that appear as their tabs.
import type { ComponentType } from "react";
import { useIsClusterAdmin, useOperations, useTenant } from "./api";
import { Activity } from "./pages/activity";
import { Alerts } from "./pages/alerts";
import { ApiTokens } from "./pages/api-tokens";
import { Audit } from "./pages/audit";
import { Buckets } from "./pages/buckets";
import { Clients } from "./pages/clients";
import { Events } from "./pages/events";
import { Exports } from "./pages/exports";
import { Keys } from "./pages/keys";
import { Locks } from "./pages/locks";
import { Maintenance } from "./pages/maintenance";
import { NodePage } from "./pages/node";
import { Nodes } from "./pages/nodes";
import { Overview } from "./pages/overview";
import { Qos } from "./pages/qos";
import { Quotas } from "./pages/quotas";
import { Retention } from "./pages/retention";
import { Sites } from "./pages/sites";
import { Space } from "./pages/space";
import { OwnTenant, TenantPage, Tenants } from "./pages/tenants";
import { Tier } from "./pages/tier";
import { Users } from "./pages/users";
import { VolumePage } from "./pages/volume";
import { Volumes } from "./pages/volumes";

export interface Page {
  path: string;
  title: string;
  View: ComponentType;
  // The operation that fills it. The gateway's own routes, which are not in that table, need "admin" or nothing.
  needs?: string;
  // The page of one item, at #/PATH/NAME.
  item?: { noun: string; View: ComponentType<{ name: string }> };
}

const sections: Record<string, Page[]> = {
  Overview: [{ path: "", title: "Overview", View: Overview, needs: "GET /status" }],
  Health: [
    { path: "alerts", title: "Alerts", View: Alerts, needs: "GET /health" },
    { path: "events", title: "Events", View: Events, needs: "GET /events" },
  ],
  Volumes: [
    {
      path: "volumes",
      title: "Volumes",
      View: Volumes,
      needs: "GET /volumes",
      item: { noun: "Volume", View: VolumePage },
    },
  ],
  Capacity: [
    { path: "space", title: "Space", View: Space, needs: "GET /space" },
    { path: "quotas", title: "Usage and quotas", View: Quotas, needs: "GET /quotas" },
    { path: "tier", title: "Object store", View: Tier, needs: "GET /tier" },
  ],
  Performance: [
    { path: "activity", title: "Activity", View: Activity, needs: "GET /load" },
    { path: "locks", title: "Locks", View: Locks, needs: "GET /locks" },
    { path: "qos", title: "Quality of service", View: Qos, needs: "GET /qos" },
  ],
  Protection: [
    { path: "sites", title: "Sites", View: Sites, needs: "GET /sites" },
    { path: "retention", title: "Retention", View: Retention, needs: "GET /retention" },
    { path: "keys", title: "Encryption keys", View: Keys, needs: "GET /keys/nodes" },
  ],
  Access: [
    { path: "clients", title: "Clients", View: Clients, needs: "GET /clients" },
    { path: "exports", title: "NFS exports", View: Exports, needs: "GET /exports" },
    { path: "buckets", title: "S3 buckets", View: Buckets, needs: "GET /s3/buckets" },
  ],
  Cluster: [
    {
      path: "nodes",
      title: "Nodes and disks",
      View: Nodes,
      needs: "GET /nodes",
      item: { noun: "Node", View: NodePage },
    },
    { path: "maintenance", title: "Maintenance", View: Maintenance, needs: "GET /status" },
  ],
  Administration: [
    {
      path: "tenants",
      title: "Tenants",
      View: Tenants,
      needs: "GET /tenants",
      item: { noun: "Tenant", View: TenantPage },
    },
    { path: "users", title: "Users", View: Users, needs: "admin" },
    { path: "api-tokens", title: "API tokens", View: ApiTokens },
    { path: "audit", title: "Audit log", View: Audit, needs: "admin" },
  ],
};

// The sections with the pages that the user may see.
export function useMenu(): [string, Page[]][] {
  const find = useOperations();
  const isAdmin = useIsClusterAdmin();
  const tenant = useTenant();
  const isVisible = ({ needs, View }: Page) =>
    !needs || (needs === "admin" ? isAdmin : find(needs).allowed && !(tenant && View === Tenants));
  const own = tenant ? { Overview: [{ path: "", title: "Overview", View: OwnTenant }] } : {};
  return Object.entries({ ...sections, ...own })
    .map(([name, pages]): [string, Page[]] => [name, pages.filter(isVisible)])
    .filter(([, pages]) => pages.length > 0);
}
