// Uses the UI as an administrator would. tests/cluster/test_web_ui.py and test_diagnosis.py provide the cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import https from "node:https";
import type { AddressInfo } from "node:net";
import { userInfo } from "node:os";
import { chromium, type Route, request } from "playwright-core";

type Settings = Record<"port" | "password" | "state" | "part" | "chromium" | "screenshots", string> & {
  proxyPort?: number;
  store?: Record<string, string>;
  pairing?: Record<string, string>;
  problem?: string;
  kind?: string;
};
const settings: Settings = JSON.parse(process.argv[2] ?? "");

// A reverse proxy under a subpath, which rewrites Host and passes no WebSockets. Returns its URL.
async function startProxy() {
  const [cert, key] = ["certificate", "key"].map((name) => readFileSync(`${settings.state}/${name}.pem`));
  const proxy = https.createServer({ cert, key }, (incoming, response) => {
    const path = /^\/storage(\/.*)/.exec(incoming.url ?? "")?.[1];
    assert(path, `${incoming.url} is outside the subpath`);
    const options = { method: incoming.method, headers: { ...incoming.headers, host: "localhost" }, ca: cert };
    incoming.pipe(
      https.request(`https://127.0.0.1:${settings.port}${path}`, options, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
      ),
    );
  });
  await once(proxy.listen(settings.proxyPort, "127.0.0.1").unref(), "listening");
  return `https://127.0.0.1:${(proxy.address() as AddressInfo).port}/storage/`;
}

const browser = await chromium.launch({
  executablePath: settings.chromium,
  args: [
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    "--disable-gpu",
  ],
});
const laptop = { width: 1366, height: 768 };
const phone = { width: 360, height: 780 };
const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: laptop, locale: "en-GB" });
page.setDefaultTimeout(60_000);
const errors: string[] = [];
page.on("pageerror", (error) => errors.push(error.message));
page.on("console", (message) => message.text().includes("Content Security Policy") && errors.push(message.text()));

const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
const row = (hasText: string | RegExp) => page.getByRole("row").filter({ hasText }).first();
const card = (name: string) => page.getByRole("region", { name, exact: true });
const field = (name: string) => page.locator(`form [name="${name}"]`);
const press = (name: string, within = page.locator("body")) =>
  within.getByRole("button", { name, exact: true }).press("Enter");
const follow = (name: string, within = page.getByRole("main")) =>
  within.getByRole("link", { name, exact: true }).first().click();
const menu = page.getByRole("navigation", { name: "Menu" });
const tabs = page.getByRole("navigation", { name: "Pages" });
const buttons = () => page.locator("main button:not(th > *)").allTextContents();

async function openMenu() {
  if (!(await menu.isVisible())) await press("Menu");
}

async function visit(section: string, tab?: string) {
  await page.locator("h1").waitFor();
  await openMenu();
  await follow(section, menu);
  if (tab) await follow(tab, tabs);
}

async function visitVolume(name: string, tab: string) {
  await visit("Volumes");
  await follow(name, card("All volumes"));
  await follow(tab, tabs);
}

// Runs in the browser. Returns the elements that leave their card, dialog or window, or hide a part of their content.
function findCutOff(): string[] {
  const isCutOff = (element: Element) => {
    const box = element.getBoundingClientRect();
    if (box.width === 0 || element.closest(".treemap > *, select > *")) return false;
    const frame = element.matches("dialog") ? null : element.parentElement?.closest(".card, dialog");
    const { left, right } = frame?.getBoundingClientRect() ?? { left: 0, right: document.documentElement.clientWidth };
    const scrolls = !element.matches("input, textarea") && element.scrollWidth > element.clientWidth + 1;
    return box.left < left - 1 || box.right > right + 1 || (element.clientWidth > 0 && scrolls);
  };
  return [...document.querySelectorAll("body *")].filter(isCutOff).map((element) => element.outerHTML.slice(0, 100));
}

async function assertNothingCutOff(where: string) {
  // Tables and charts follow a new width within a few frames.
  let found = await page.evaluate(findCutOff);
  for (let attempt = 0; found.length > 0 && attempt < 50; ++attempt) {
    await page.waitForTimeout(100);
    found = await page.evaluate(findCutOff);
  }
  assert.deepEqual(found, [], `${where} is cut off at ${page.viewportSize()?.width} px`);
}

const screenshot = async (name: string) =>
  page.screenshot({
    path: `${settings.screenshots}/${name}.png`,
    caret: "initial",
    fullPage: (await page.getByRole("dialog").count()) === 0,
  });

// Checks the layout on both screens, and leaves a screenshot of each.
async function shoot(name: string) {
  const sizes = page.viewportSize()?.width === phone.width ? [laptop, phone] : [phone, laptop];
  for (const size of sizes) {
    await page.setViewportSize(size);
    await assertNothingCutOff(name);
    await screenshot(size === phone ? `${name}-phone` : name);
  }
}

// A number with a unit is written "1.5 GiB", and a switch "on" or "off".
async function fill(fields: Record<string, string>) {
  for (const [name, value] of Object.entries(fields)) {
    const type = await field(name).evaluate((input: HTMLInputElement) => (input.inputMode ? "number" : input.type));
    if (!(await field(name).isVisible())) await page.getByText("More options", { exact: true }).click();
    const [number = "", unit] = value.split(" ");
    if (type === "select-one") await field(name).selectOption(value);
    else if (type === "checkbox") await field(name).setChecked(value === "on");
    else await field(name).fill(type === "number" ? number : value);
    if (type === "number" && unit) await field(`${name}-unit`).selectOption({ label: unit });
  }
}

async function submit(fields: Record<string, string> = {}) {
  await fill(fields);
  await page.locator("form [type=submit]").press("Enter");
}

async function confirm(fields?: Record<string, string>) {
  await submit(fields);
  await page.locator("form").waitFor({ state: "detached" });
}

async function signInAt(hash: string) {
  await page.goto(`https://127.0.0.1:${settings.port}/${hash}`);
  await confirm({ name: "admin", password: settings.password });
}

async function signOut() {
  await openMenu();
  await press("Sign out");
}

// Waits until the first column of a table reads as `expected`.
async function seeOrder(title: string, expected: string[]) {
  for (const [index, text] of expected.entries())
    await card(title)
      .locator(`tbody tr:nth-child(${index + 1}) td:first-child`)
      .getByText(text)
      .waitFor();
}

// Follows the menu, all tabs, and the links to `items`, so that a new page is checked without being listed here.
// Returns the pages' addresses.
async function checkEveryPage(prefix: string, items: string[]): Promise<string[]> {
  const hashes = new Set(["#/", ...items]);
  for (const hash of hashes) {
    const isOpen = hash.startsWith("#/nodes/") ? `h1 a[href="#/nodes"]` : `nav a[aria-current=page][href="${hash}"]`;
    await page.evaluate((target) => location.assign(target), hash);
    await page.locator(isOpen).first().waitFor({ state: "attached" });
    await page.locator("main .card").first().waitFor();
    await page.waitForFunction(() => !document.body.textContent?.includes("Loading…"));
    assert.deepEqual(await page.locator("main .bad[role=alert]").allTextContents(), [], `${hash} shows an error`);
    await shoot(`${prefix}-${hash.slice(2).replaceAll("/", "-") || "overview"}`);
    const links = page.locator("nav a:not(.chosen)");
    for (const link of await links.evaluateAll((all) => all.map((each) => (each as HTMLAnchorElement).hash)))
      hashes.add(link);
    await checkDialogs(hash);
  }
  return [...hashes];
}

// On a phone, where they have the least room.
async function checkDialogs(hash: string) {
  const before = page.viewportSize() ?? laptop;
  await page.setViewportSize(phone);
  const openers = page.locator("main [aria-haspopup=dialog]");
  for (const label of new Set(await openers.allTextContents())) {
    await openers.getByText(label, { exact: true }).first().press("Enter");
    const dialog = page.getByRole("dialog");
    await dialog.evaluate((element) => element.querySelector("details")?.setAttribute("open", ""));
    await assertNothingCutOff(`"${label}" on ${hash}`);
    await page.keyboard.press("Escape");
    await dialog.waitFor({ state: "detached" });
  }
  await page.setViewportSize(before);
}

async function singleSignOnThroughDeepLink() {
  await page.goto(`${await startProxy()}#/volumes`);
  await page.getByRole("link", { name: "single sign-on" }).press("Enter");
  await see("oidc:ada");
  await see("All volumes");
  await press("Sign out");
}

async function signInWithPassword() {
  await submit({ name: "admin", password: "wrong" });
  await see("wrong user name or password");
  await shoot("sign-in");
  await confirm({ password: settings.password });
  await page.reload();
  await see("All volumes");
  assert.equal(await page.evaluate(() => document.cookie), "");
}

async function lateRefusalLeavesNextSession() {
  const held = await new Promise<Route>((resolve) => page.route("**/api/v1/health", resolve, { times: 1 }));
  await signOut();
  await confirm({ name: "admin", password: settings.password });
  const delivered = page.waitForResponse((response) => response.request() === held.request());
  await held.fulfill({ status: 401, json: { message: "sign in first" } });
  await (await delivered).finished();
  await visit("Administration", "Users");
  await visit("Volumes");
  await see("All volumes");
}

async function volumesAndQuotas() {
  await press("New volume");
  await fill({ name: "scratch", limit_bytes: "2 GiB", compression: "zstd:LEVEL", "compression-value": "5" });
  await fill({ snapshots: "INTERVAL:COUNT,..." });
  await press("Add a rule");
  await fill({ "snapshots-value-every-1": "6 hours", "snapshots-value-keep-1": "4" });
  await shoot("new-volume");
  await confirm();
  await row(/scratch.*of 2.0 GiB.*scheduled snapshots/).waitFor();
  await press("Edit", row("scratch"));
  await submit();
  await see("No setting was changed");
  await fill({ trash: "TIME", "trash-value": "7 days", encryption: "off" });
  await shoot("edit-volume");
  const patch = page.waitForRequest((sent) => sent.method() === "PATCH");
  await confirm();
  assert.deepEqual((await patch).postDataJSON(), { trash: "7d", encryption: "off" });
  await row(/scratch.*not encrypted/).waitFor();
  await press("New volume");
  await fill({ name: "attention", cache: "1 GiB" });
  await see("deletes files by itself");
  await confirm({ confirmation: "cache" });
  await row(/attention.*cache 1GiB/).waitFor();
  await press("Used");
  await seeOrder("All volumes", ["datasets", "home"]);
  await press("Name");
  await press("Name");
  await seeOrder("All volumes", ["scratch", "home", "default", "datasets"]);
  await shoot("volumes");
  await follow("scratch");
  for (const text of ["zstd:5", "7d", /6h:4/]) await card("Policies").getByText(text).waitFor();
  await see(/claudefs mount 127.0.0.1:\d+\/scratch \/mnt\/scratch/);
  await press("Set quota");
  assert.equal(await field("limit_bytes").inputValue(), "2");
  await confirm({ limit_bytes: "" });
  await card("Used").getByText("No limit").waitFor();
  await press("Delete volume");
  await submit({ confirmation: "default" });
  await page.locator("[name=confirmation]:invalid").waitFor();
  await shoot("delete");
  await confirm({ confirmation: "scratch" });
  await row("datasets").waitFor();
  await row("scratch").getByRole("button", { name: "Edit" }).waitFor({ state: "detached" });
  await visit("Capacity", "Usage and quotas");
  await press("Limit", row(/default.*whole volume/));
  await confirm({ limit_bytes: "1.5 GiB" });
  await see("of 1.5 GiB");
}

async function chosenVolumeStays() {
  await visitVolume("datasets", "Snapshots");
  await page.getByRole("combobox", { name: "Volume" }).selectOption("home");
  await follow("Trash", tabs);
  await see("The trash is empty");
  await visit("Cluster");
  await page.reload();
  await visit("home");
  await card("Used").getByText("15.0 MiB").waitFor();
  await page.evaluate(() => location.assign("#/snapshots"));
  await page.waitForURL(/#\/volumes\/home\/snapshots$/);
}

async function space() {
  await visit("Capacity", "Space");
  const area = async (title: RegExp) => {
    const box = await page.getByTitle(title).boundingBox();
    return box ? box.width * box.height : 0;
  };
  const ratio = (await area(/^datasets: 34/)) / (await area(/^home: 15/));
  assert(Math.abs(ratio - 34 / 15) < 0.2, `the areas are as ${ratio} to 1`);
  await page
    .getByTitle(/^home › /)
    .first()
    .click();
  await see("15.0 MiB of file data");
  await page.getByRole("combobox", { name: "Volume" }).selectOption("");
  await page.getByTitle(/^datasets: /).press("Enter");
  await page.getByLabel("Divide by").selectOption("directories");
  await page.getByTitle("/speech › /speech/raw: 9.0 MiB").waitFor();
  await shoot("space-directories");
  await visitVolume("home", "Quotas");
  await press("Limit", row("/ada"));
  await confirm({ limit_bytes: "77 MiB" });
  await row("/ada").getByText("of 77.0 MiB").waitFor();
  await press("New quota", card("Users"));
  await confirm({ id: "daemon", limit_inodes: "500" });
  await row(/daemon \(1\).*of 500/).waitFor();
  await press("Inodes", card("Users"));
  await press("Inodes", card("Users"));
  await seeOrder("Users", ["daemon"]);
  await visit("Capacity", "Usage and quotas");
  await press("Directories");
  await row(/home.*\/ada/).waitFor();
  await shoot("quotas-directories");
}

async function sharedToken() {
  await visit("Access", "Clients");
  await press("Enroll a client");
  await fill({ name: "compute", networks: "10.1.0.0/16, fd00::/8", machines: "500", days: "365" });
  await shoot("shared-token-dialog");
  await confirm();
  await see("works for 500 machines");
  await press("Close");
  await row(/client compute.*0 of 500.*10\.1\.0\.0\/16, fd00::\/8/).waitFor();
  await shoot("shared-token");
}

async function clientsAndExports() {
  await visit("Access", "Clients");
  await press("Enroll a client");
  await confirm({ name: "gpu-17", volumes: "datasets, home" });
  await see(/claudefs enroll 127.0.0.1:\d+ --token cfs1-/);
  await shoot("token");
  await press("Close");
  await row("client gpu-17").waitFor();
  await press("Evict", row("pg.mnt"));
  await see("of uncommitted writes");
  await page.keyboard.press("Escape");
  await press("Delete", row("client gpu-17"));
  await confirm();
  await see("There are none");
  await visit("Access", "NFS exports");
  await press("New export");
  await confirm({ path: "/datasets/imagenet", to: "10.0.0.0/8 192.168.1.7" });
  await press("Edit", row("192.168.1.7"));
  await fill({ read_only: "on" });
  await press("Remove 10.0.0.0/8");
  await shoot("export-dialog");
  await confirm();
  await row("read-only").waitFor();
  await visitVolume("datasets", "Mounts and exports");
  await card("NFS exports").getByText("192.168.1.7", { exact: true }).waitFor();
  await page.getByRole("combobox", { name: "Volume" }).selectOption("default");
  await card("Mounts").getByText("pg.mnt").waitFor();
  await see("Nothing is exported");
}

async function maintenanceAndStore() {
  await visit("Cluster", "Maintenance");
  for (const action of ["Scrub now", "Check now"]) {
    await press(action);
    await confirm();
  }
  await see("no problems");
  await visit("Protection", "Encryption keys");
  await press("Rotate");
  await confirm({ confirmation: "rotate" });
  await see("key epoch 1");
  await visit("Capacity", "Object store");
  await press("Connect a store");
  await confirm(settings.store);
  await see("you need the cluster file");
  await press("Close");
  await press("Prices");
  await confirm({ currency: "EUR", stored: "0.02" });
}

async function snapshots() {
  await visitVolume("default", "Snapshots");
  await press("Take snapshot");
  await confirm({ name: "monday" });
  await press("Take snapshot");
  await confirm({ name: "auto-15m-20270101-000000" });
  await row("monday")
    .filter({ hasText: /\d (B|KiB|MiB)/ })
    .waitFor();
  await press("Compare", row("monday"));
  await submit({ to: "monday" });
  await see("0 of 0 changes");
  await press("Close");
  await press("Delete", row("monday"));
  await see("only this snapshot has");
  await confirm({ confirmation: "monday" });
}

async function searchAndChanges() {
  await visitVolume("default", "Search");
  await see("as of");
  await page.getByLabel("Question").selectOption("find");
  await submit({ name: "<img*" });
  await see("1 row");
  await see("<img src=x onerror=alert(1)>");
  assert.equal(await page.locator("table img").count(), 0);
  await page.getByRole("combobox", { name: "Volume" }).selectOption("datasets");
  await page.getByLabel("Question").selectOption("du");
  await row("/imagenet").getByText("21.0 MiB").first().waitFor();
  await shoot("search");
  await page.getByTitle(/^\/speech: /).press("Enter");
  await row("/speech/raw").waitFor();
  await page.getByLabel("Question").selectOption("sql");
  await see("34.0 MiB");
  await shoot("search-sql");
  await submit({ sql: "SELECT sise FROM files" });
  await see("Binder Error");
  await page.getByRole("combobox", { name: "Volume" }).selectOption("default");
  await follow("Change feed", tabs);
  await row("claudefs.index").waitFor();
  await row("/load-").waitFor();
}

async function buckets() {
  await visit("Access", "S3 buckets");
  await press("New bucket");
  await confirm({ name: "images", place: "datasets/imagenet" });
  await press("New key");
  await confirm({ user: "1001:100" });
  await see("AWS_SECRET_ACCESS_KEY=");
  await press("Close");
  await row("1001:100").waitFor();
  await shoot("buckets");
  await visitVolume("datasets", "Mounts and exports");
  await card("S3 buckets").getByText("images").waitFor();
  await shoot("volume-access");
  await press("Remove", row("images"));
  await confirm({ confirmation: "images" });
  await see("There is no bucket");
}

async function trash() {
  await visitVolume("default", "Trash");
  await see("<img src=x onerror=alert(1)>");
  assert.equal(await page.locator("table img").count(), 0);
  await shoot("trash");
  await row(/result-.*root/).waitFor();
  await press("Path");
  await press("Path");
  await seeOrder("Deleted files", ["result-29", "result-28"]);
  await press("Next");
  await see("26–31 of 31");
  await page.getByLabel("Filter").fill("<img");
  await page.getByRole("button", { name: "Next" }).waitFor({ state: "detached" });
  await press("Restore", row("<img"));
  await confirm();
  await see("Nothing found");
  await page.getByLabel("Filter").fill("result");
  await row("result-29").waitFor();
  await press("Empty trash");
  await submit({ confirmation: "other" });
  await see(/up to \d\d files/);
  await confirm({ confirmation: "default" });
  await see("emptied 30 files");
  await press("Close");
}

async function reports() {
  await visit("Performance", "Activity");
  await see("pg.mnt");
  await card("Busiest users").getByText(userInfo().username).waitFor();
  await visit("Capacity", "Object store");
  await see("Metadata backups");
  await visit("Overview");
  await see("4 of 4");
  await card("Usable free space")
    .getByText(/of \d\.\d GiB/)
    .waitFor();
  await card("Time until full").getByText("six hours").waitFor();
  await card("Write").getByText(/iB\/s/).waitFor();
  await shoot("overview");
  for (const range of ["Hour", "Day", "Month"]) {
    const history = page.waitForResponse(new RegExp(`/history\\?range=${range.toLowerCase()}`));
    await press(range);
    assert((await history).ok());
    await card("Used space")
      .getByText(range === "Month" ? /iB|No data yet/ : /iB/)
      .waitFor();
    await shoot(`overview-${range.toLowerCase()}`);
  }
}

async function auditFilters() {
  await visit("Administration", "Audit log");
  await page.getByLabel("Filter").fill("volumes/scratch");
  await see("DELETE /volumes/scratch");
  await page.getByLabel("User").fill("oidc:ada");
  await see("Nothing found");
  await page.getByLabel("Filter").fill("");
  await row("oidc:ada").waitFor();
  await page.getByLabel("User").fill("admin");
  await page.getByLabel("Period").selectOption("1h");
  await page.getByLabel("Outcome").selectOption("denied");
  await row(/admin.*denied.*session/).waitFor();
  assert.equal(await page.getByRole("row").filter({ hasText: "done" }).count(), 0);
  await visitVolume("default", "Summary");
  await press("Edit");
  await confirm({ audit: "on" });
  await see("audited");
  await shoot("volume");
  await follow("File audit", tabs);
  for (let attempt = 0; attempt < 60 && !(await row("/load-").isVisible()); ++attempt) {
    await page.reload();
    await page.waitForTimeout(1000);
  }
  await row("/load-").waitFor();
  await page.getByLabel("Path").fill("/elsewhere");
  await see("Nothing found");
}

async function apiTokens() {
  await visit("Administration", "API tokens");
  await press("New token");
  await confirm({ name: "monitoring", role: "viewer", lifetime: "30d" });
  const headers = { Authorization: `Bearer ${await page.locator("dialog pre").textContent()}` };
  const client = await request.newContext({ ignoreHTTPSErrors: true, extraHTTPHeaders: headers });
  const statusOf = async (path: string) =>
    (await client.get(`https://127.0.0.1:${settings.port}/api/v1${path}`)).status();
  assert.deepEqual([await statusOf("/health"), await statusOf("/audit")], [200, 403]);
  await press("Close");
  await row(/monitoring.*admin.*viewer/).waitFor();
  await shoot("api-tokens");
  await press("Revoke", row("monitoring"));
  await confirm();
  await see("There are no tokens");
  assert.equal(await statusOf("/health"), 401);
  await client.dispose();
}

async function nodeEventsAndSilences() {
  await visit("Cluster", "Nodes and disks");
  await press("Maintenance", row(/^Node 3/));
  await confirm({ hours: "2 days" });
  await follow("Node 3");
  await card("Events").getByText("Maintenance started").waitFor();
  await press("Silence");
  await confirm({ duration: "30 minutes", reason: "new firmware" });
  await press("Resume");
  await confirm();
  await card("Events").getByText("Maintenance ended").waitFor();
  await visit("Health", "Events");
  await row(/All kinds.*Node 3.*admin.*new firmware/).waitFor();
  await row(/Node 3.*Maintenance started/).waitFor();
  await shoot("events");
  await page.getByLabel("Severity").selectOption("critical");
  await row("Maintenance started").waitFor({ state: "detached" });
  await press("End", row("new firmware"));
  await confirm();
  await see("No alert is silenced");
}

async function everyPageFits() {
  await signInAt("#/volumes");
  const cell = row("datasets").getByRole("cell").first();
  await cell.evaluate((element) => element.style.setProperty("min-width", "2000px"));
  assert.notDeepEqual(await page.evaluate(findCutOff), [], "the check misses a table that is too wide");
  await page.reload();
  const pages = await checkEveryPage("page", ["#/volumes/default", "#/nodes/1"]);
  assert(pages.length >= 30, `only these pages were found: ${pages}`);
}

async function drain() {
  await visit("Cluster", "Nodes and disks");
  await press("Drain", row(/^Node 4/));
  await see("less raw capacity");
  await confirm();
  await see("Resume");
  await follow("Node 4");
  await press("Remove");
  await see("leaves the cluster for good");
  await confirm({ confirmation: "node4" });
}

async function viewerSeesNoActions() {
  const viewer = { name: "guest", password: "correct horse battery" };
  await visit("Administration", "Users");
  await press("New user");
  await confirm(viewer);
  await row("guest").waitFor();
  await signOut();
  await confirm(viewer);
  for (const [section, tab, text] of [
    ["Volumes", "", "datasets"],
    ["Access", "Clients", "pg.mnt"],
    ["Access", "NFS exports", "imagenet"],
    ["Cluster", "Maintenance", "feature level"],
    ["Capacity", "Object store", "Connection"],
    ["Cluster", "Nodes and disks", "Shards led"],
  ] as const) {
    await visit(section, tab);
    await see(text);
    assert.deepEqual(await buttons(), []);
  }
  await visitVolume("home", "Summary");
  await see("claudefs mount");
  assert.deepEqual(await buttons(), ["Copy", "Copy"]);
  const expected = ["Summary", "Quotas", "Snapshots", "Mounts and exports", "Replication", "Change feed"];
  assert.deepEqual(await tabs.getByRole("link").allTextContents(), expected);
}

async function silenceAnAlert() {
  await signInAt("#/alerts");
  const alert = card("Raised alerts").getByRole("row").filter({ hasText: "Node down" });
  await press("Silence", alert);
  await confirm({ duration: "1 days" });
  await alert.getByText("silenced until").waitFor();
  await shoot("raised-alerts");
  await follow("Node 1", alert);
  await see("its disks are not known");
  await shoot("node-down");
}

async function outageInDarkModeAndOnAPhone() {
  await page.emulateMedia({ colorScheme: "dark" });
  await signInAt("#/alerts");
  for (const text of ["Metadata operations are blocked", "Node 1 is down", "Node 2 is down", "unavailable"])
    await see(text);
  await shoot("alerts");
  await page.setViewportSize(phone);
  for (const [section, tab, text] of [
    ["Cluster", "Nodes and disks", "Shards led"],
    ["Cluster", "Maintenance", "Encryption in transit"],
    ["Overview", "", "shards do not answer"],
  ] as const) {
    await visit(section, tab);
    await see(text);
    await assertNothingCutOff(section);
  }
  await shoot("outage");
  await openMenu();
  await shoot("menu");
}

async function sitesAndConflicts() {
  await signInAt("#/sites");
  await see("Site paused");
  await press("Verify", row("paused"));
  await confirm();
  await see("2 differences");
  await see("<img src=x onerror=alert(1)>");
  await shoot("site-verification");
  await press("Unpair", row("paused"));
  await see("The sites are not in sync");
  await shoot("unpair-dialog");
  await page.keyboard.press("Escape");
  await press("Resume", row("paused"));
  await confirm();
  await row("default").getByRole("button", { name: "Pause" }).waitFor();
  await row("default").getByText("2 open").waitFor();
  // A conflict is listed before its versions are in place, so it cannot be resolved at once.
  await row("default").getByText("in sync", { exact: true }).waitFor();
  await shoot("sites");
  await follow("2 open");
  const conflicts = card("Conflicts between sites").getByRole("row");
  await conflicts.getByText("<img src=x onerror=alert(1)>").waitFor();
  assert.equal(await page.locator("table img").count(), 0);
  await shoot("conflicts");
  await press("Resolve", conflicts.filter({ hasText: "report.txt" }));
  await fill({ keep: "loser" });
  await shoot("conflict-dialog");
  await confirm();
  await conflicts.filter({ hasText: "report.txt" }).waitFor({ state: "detached" });
}

async function pairing() {
  await visit("Protection", "Sites");
  await press("New token");
  await confirm({ volume: "archive" });
  await see(/claudefs site pair --with 127.0.0.1:\d+ --token \S+ --volume archive/);
  await press("Close");
  await press("Pair a volume");
  await fill({ read_only: "on" });
  await shoot("pair-dialog");
  await confirm(settings.pairing);
  await see("being copied from");
  await press("Close");
  await press("Edit", row(/archive.*read-only/));
  await confirm({ bandwidth: "10 MiB/s" });
  await shoot("pairs");
  await press("Edit", row("archive"));
  assert.deepEqual(
    [await field("bandwidth").inputValue(), await field("bandwidth-unit").inputValue()],
    ["10", "MiB/s"],
  );
  await page.keyboard.press("Escape");
  await press("Unpair", row("archive"));
  await confirm({ confirmation: "archive" });
  await row("archive").waitFor({ state: "detached" });
}

async function retention() {
  await visit("Protection", "Retention");
  await press("Set a policy");
  await confirm({ volume: "archive", retention: "on", "retention-max": "30 days", confirmation: "retention" });
  await visitVolume("archive", "Snapshots");
  await press("Take snapshot");
  await confirm({ name: "monday" });
  await visit("Protection", "Retention");
  for (const [action, fields, text] of [
    ["Retain", { for: "1 days", confirmation: "retain" }, /governance mode until .* No legal hold/],
    ["Hold", {}, /governance mode until .* Under legal hold/],
    ["Clear", {}, "No retention period. Under legal hold"],
    ["Show", {}, "No retention period. Under legal hold"],
    ["Release", {}, "No retention period. No legal hold"],
  ] as const) {
    await press(action, row("archive"));
    await confirm({ snapshot: "monday", ...fields });
    await see(text);
    await press("Close");
  }
  await shoot("retention");
}

const tenantAdmin = { name: "ann", password: "correct horse battery" };

async function tenants() {
  await signInAt("#/tenants");
  await see("There are no tenants");
  for (const name of ["physics", "clinic"]) {
    await press("New tenant");
    await confirm({ name, limit_bytes: "2 GiB" });
  }
  await press("Limit", row("physics"));
  await confirm({ limit_inodes: "5000", limit_snapshot_bytes: "300 MiB" });
  await row(/physics.*of 2.0 GiB.*of 300 MiB.*of 5,000/).waitFor();
  await visit("Volumes");
  await press("New volume");
  await confirm({ name: "runs", tenant: "physics" });
  await row(/runs.*physics/).waitFor();
  await visit("Administration", "Users");
  await press("New user");
  await confirm({ ...tenantAdmin, role: "admin", tenant: "physics" });
  await row(/ann.*physics/).waitFor();
  await visit("Administration", "Tenants");
  await follow("physics");
  await card("1 volume").getByText("runs").waitFor();
  await card("Snapshot space").getByText("of 300 MiB").waitFor();
  await shoot("tenant");
  await follow("Tenants");
  await row("clinic").waitFor();
  await shoot("tenants");
  await press("Delete", row("physics"));
  await submit({ confirmation: "physics" });
  await page.getByRole("dialog").getByRole("alert").waitFor();
  await page.keyboard.press("Escape");
  await press("Delete", row("clinic"));
  await confirm({ confirmation: "clinic" });
  await row("clinic").waitFor({ state: "detached" });
}

async function qosRules() {
  await visit("Performance", "Quality of service");
  for (const [scope, fields] of Object.entries<Record<string, string>>({
    total: { max_write: "1 GiB/s" },
    background: { weight: "50" },
    tenant: { name: "physics", max_write: "200 MiB/s", max_ops: "900" },
    volume: { name: "default", p99_us: "2500.5 ms" },
  })) {
    await press("New rule");
    await confirm({ scope, ...fields });
  }
  await press("Edit", row("physics"));
  await submit({ min_write: "300 MiB/s" });
  await see("min-write would be above max-write");
  await shoot("qos-dialog");
  await confirm({ min_write: "10 MiB/s", max_ops: "" });
  await row(/physics.*max 200 MiB.*min 10.0 MiB/).waitFor();
  await row(/default.*B\/s.*%.*target 2500.5 ms/).waitFor();
  await shoot("qos");
  await press("Clear", row("background"));
  await confirm();
  await row("background").waitFor({ state: "detached" });
}

async function tenantAdminInDarkModeOnAPhone() {
  await signOut();
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize(phone);
  page.on("response", (reply) => [403, 404].includes(reply.status()) && errors.push(`refused: ${reply.url()}`));
  await confirm(tenantAdmin);
  await visit("Volumes");
  await press("New volume");
  await page.getByLabel("Compression").waitFor();
  assert.equal(await page.locator("[name=ec], [name=tenant]").count(), 0);
  await confirm({ name: "theory", trash: "TIME", "trash-value": "7 days" });
  await visitVolume("runs", "Snapshots");
  await press("Take snapshot");
  await confirm({ name: "monday" });
  await row("monday").waitFor();
  const actions = ["Set quota", "Delete volume", "Take snapshot", "Compare", "Restore", "Clone", "Delete"];
  assert.deepEqual(await buttons(), actions);
  await visit("Overview");
  await see("2 volumes");
  await visit("Performance");
  await see("max 200 MiB/s");
  assert.deepEqual(await buttons(), []);
  const volumePages = ["", "/locks", "/quotas", "/snapshots", "/trash"].map((tab) => `#/volumes/runs${tab}`);
  const expected = ["#/", "#/api-tokens", "#/qos", "#/volumes", ...volumePages];
  assert.deepEqual((await checkEveryPage("tenant", ["#/volumes/runs"])).sort(), expected);
  await signOut();
  await see("User name");
}

// Key by key, because a browser may drop some.
async function type(name: string, text: string) {
  await field(name).clear();
  await field(name).pressSequentially(text);
}

const isRefused = (name: string) => field(name).evaluate((input: HTMLInputElement) => !input.validity.valid);

async function amountsAreReadAsTypedOrRefused() {
  await signInAt("#/volumes/lab");
  await press("Set quota");
  await fill({ "limit_bytes-unit": "B" });
  for (const [name, texts] of Object.entries({
    limit_inodes: ["1e3", "1,000", "1.000", "1 000", "-5", " ", "9007199254740993", "1M"],
    limit_bytes: ["0.4", "10G", "2,5"],
  }))
    for (const text of texts) {
      await type(name, text);
      assert(await isRefused(name), `${text} is accepted as ${await field(name).inputValue()}`);
    }
  await submit({ "limit_bytes-unit": "TiB" });
  await shoot("amount-refused");
  await type("limit_bytes", "2.5");
  await type("limit_inodes", " 1000000");
  const patch = page.waitForRequest((sent) => sent.method() === "PATCH");
  await confirm();
  assert.deepEqual((await patch).postDataJSON(), { kind: "volume", limit_bytes: 2.5 * 2 ** 40, limit_inodes: 1e6 });
  await press("Edit");
  await fill({ trash: "TIME", snapshots: "INTERVAL:COUNT,..." });
  for (const name of ["trash-value", "snapshots-value-every-0", "snapshots-value-keep-0"]) {
    await type(name, "1,5");
    assert(await isRefused(name), `${name} accepts 1,5`);
  }
  await shoot("policy-refused");
  await page.keyboard.press("Escape");
  await follow("Search", tabs);
  await page.getByLabel("Question").selectOption("stale");
  await type("days", "1y");
  assert(await isRefused("days"));
  await shoot("search-refused");
}

async function seeRefusal(name: string, fields: Record<string, string>) {
  await submit(fields);
  await page
    .getByRole("dialog")
    .getByRole("alert")
    .getByText(/already|exists|taken/)
    .waitFor();
  await shoot(`exists-${name}`);
  await page.keyboard.press("Escape");
}

// The scenario then checks that nothing has changed.
async function creatingNeverReplaces() {
  await visitVolume("lab", "Mounts and exports");
  await press("New export");
  await seeRefusal("export", { path: "lab/", to: "127.0.0.2" });
  await press("New bucket");
  await seeRefusal("bucket", { name: "results", place: "lab/other" });
  await follow("Quotas", tabs);
  await press("New quota", card("Users"));
  await seeRefusal("quota", { id: "daemon", limit_inodes: "7" });
  await follow("Snapshots", tabs);
  await press("Take snapshot");
  await seeRefusal("snapshot", { name: "monday" });
  for (const [section, tab, noun, fields] of [
    ["Volumes", "", "volume", { name: "lab" }],
    ["Performance", "Quality of service", "rule", { scope: "volume", name: "lab", max_ops: "7" }],
    ["Administration", "Tenants", "tenant", { name: "clinic", limit_inodes: "7" }],
    ["Administration", "Users", "user", { ...tenantAdmin, role: "viewer" }],
  ] as const) {
    await visit(section, tab);
    await press(`New ${noun}`);
    await seeRefusal(noun, fields);
  }
}

async function deletingListsWhatGoes() {
  // The list has the gateway's own session whenever another request for the volume is under way.
  await page.route("**/api/v1/mounts?*", async (route) => {
    const { items, total } = await (await route.fetch()).json();
    await route.fulfill({ json: { items: [...items, { volume: "lab", mount: "claudefs web" }], total: total + 1 } });
  });
  const ofVolume = ["1 snapshot: monday", "1 NFS export: /lab", "daemon (1)", "1 QoS rule", "1 S3 bucket: results"];
  for (const [section, tab, name, verb, texts] of [
    ["Volumes", "", "lab", "Delete", [...ofVolume, "1 mount"]],
    ["Administration", "Tenants", "clinic", "Delete", ["1 QoS rule", "1 user: ann", "1 API token: backup"]],
    ["Administration", "Users", "ann", "Delete", ["1 API token: backup"]],
    ["Access", "S3 buckets", "results", "Remove", ["1 access key: CFS"]],
    ["Access", "Clients", "gpu-17", "Revoke", ["1 QoS rule"]],
  ] as const) {
    await visit(section, tab);
    await press(verb, row(name));
    for (const hasText of texts) await page.getByRole("dialog").getByRole("listitem").filter({ hasText }).waitFor();
    await shoot(`delete-${name}`);
    await page.keyboard.press("Escape");
  }
}

async function alertsNameTheProblem() {
  await signInAt("#/alerts");
  await page.getByRole("article").filter({ hasText: settings.problem }).first().waitFor();
  await shoot(`fault-${settings.kind}`);
}

const parts: Record<string, (() => Promise<void>)[]> = {
  healthy: [
    singleSignOnThroughDeepLink,
    signInWithPassword,
    lateRefusalLeavesNextSession,
    volumesAndQuotas,
    chosenVolumeStays,
    space,
    trash,
    searchAndChanges,
    buckets,
    snapshots,
    clientsAndExports,
    maintenanceAndStore,
    auditFilters,
    apiTokens,
    nodeEventsAndSilences,
    reports,
    drain,
    viewerSeesNoActions,
  ],
  pages: [everyPageFits],
  degraded: [silenceAnAlert],
  outage: [outageInDarkModeAndOnAPhone],
  sites: [sitesAndConflicts, pairing, retention],
  tenants: [tenants, qosRules, tenantAdminInDarkModeOnAPhone],
  forms: [amountsAreReadAsTypedOrRefused, creatingNeverReplaces, deletingListsWhatGoes, sharedToken],
  diagnosis: [alertsNameTheProblem],
};
try {
  for (const step of parts[settings.part] ?? assert.fail("unknown part")) await step();
  assert.deepEqual(errors, []);
} catch (failure) {
  console.error(errors);
  await screenshot("failure");
  throw failure;
} finally {
  await browser.close();
}
