// The frame around all pages.
import { Fragment, useContext, useEffect, useState } from "react";
import { request, type Schema, UserContext, useMay, usePoll, useTenant } from "./api";
import { useChosenVolume } from "./chosen-volume";
import { Action, Input, NewPassword } from "./form";
import { sentence } from "./format";
import { type Page, useMenu } from "./menu";
import { volumeTabs } from "./pages/volume";
import { linkTo, useRoute } from "./route";
import { Badge, Failure, headlineOf, Prose, Tabs, toneOf } from "./widgets";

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

function Menu({ current, item }: { current: Page; item?: string }) {
  const [open, setOpen] = useState(false); // on a phone
  const volume = useChosenVolume();
  const inVolume = current.path === "volumes" && !!item;
  const link = (text: string, href: string, isCurrent: boolean, className?: string) => (
    <a href={href} className={className} aria-current={isCurrent && "page"} onClick={() => setOpen(false)}>
      {text}
    </a>
  );
  return (
    <aside className={open ? "open" : ""}>
      <Brand />
      <button type="button" aria-expanded={open} onClick={() => setOpen(!open)}>
        Menu
      </button>
      <nav aria-label="Menu">
        {useMenu().map(([name, pages]) => (
          <Fragment key={name}>
            {link(name, linkTo(pages[0]?.path ?? ""), !inVolume && pages.some(({ path }) => path === current.path))}
            {name === "Volumes" && volume && link(volume, linkTo("volumes", volume), inVolume, "chosen")}
          </Fragment>
        ))}
      </nav>
      <Account />
    </aside>
  );
}

function WorstProblem({ problems: [worst, ...others] }: Schema["Health"]) {
  if (!worst) return null;
  return (
    <p role="alert" className={`notice ${toneOf(worst.kind)}`}>
      <strong>{headlineOf(worst)}.</strong> <Prose text={sentence(worst.evidence).replace(/\.?$/, ".")} />{" "}
      <a href="#/alerts">{others.length ? `See ${others.length} more` : "See what to do"}</a>
    </p>
  );
}

// A link such as #/snapshots names no volume, and leads to that tab of the chosen one.
function useVolumeShortcut(path: string) {
  const volume = useChosenVolume();
  useEffect(() => {
    if (path && volumeTabs.some((tab) => tab.path === path))
      location.replace(linkTo("volumes", volume || "default", path));
  }, [path, volume]);
}

export function Shell() {
  const tenant = useTenant();
  const [path = "", name] = useRoute();
  const menu = useMenu();
  const places = menu.flatMap(([section, pages]) => pages.map((page) => ({ section, pages, page })));
  const { section, pages, page } = places.find((each) => each.page.path === path) ?? (places[0] as (typeof places)[0]);
  const item = name && page.item ? { ...page.item, name } : undefined;
  const { data: health, error } = usePoll<Schema["Health"]>(useMay("GET /health") ? "/health" : null, 3);
  const title = item ? `${item.noun} ${item.name}` : page.title;
  useVolumeShortcut(page.path === path ? "" : path);
  useEffect(() => {
    document.title = `${title} · ClaudeFS`;
    scrollTo(0, 0);
  }, [title]);
  const hasTabs = !item && pages.length > 1;
  return (
    <div className="shell">
      <Menu current={page} item={item?.name} />
      <main>
        <header>
          <h1>
            {item && <a href={linkTo(page.path)}>{item.noun}s</a>}
            {item ? item.name : hasTabs ? section : page.title}
          </h1>
          <output>
            {tenant && `Tenant ${tenant}`}
            {health?.name} {health && <Badge state={health.state} />}
          </output>
        </header>
        <Failure error={error} />
        {health && page.path !== "alerts" && <WorstProblem {...health} />}
        {hasTabs && (
          <Tabs tabs={pages.map((each) => ({ title: each.title, href: linkTo(each.path), current: each === page }))} />
        )}
        {item ? <item.View key={item.name} name={item.name} /> : <page.View />}
      </main>
    </div>
  );
}
