// One function a view: it returns what the page shows. `again` shows the view anew, after a change.

import { button, confirmed, element, form, link, number, octets, sparkline, table } from "./page.js";
import { ask, figures, path } from "./server.js";

const LOOK_MS = 2000;
const LOOKS = 60;

// Until the view is left, or nobody is signed in any more.
function repeat(look, stopped) {
  setTimeout(() => stopped() || look().catch(() => {}).finally(() => repeat(look, stopped)), LOOK_MS);
}

// ---- Overview ----

const RATES = [
  ["Deliveries per second", "posthouse_deliveries_total"],
  ["Commands per second", "posthouse_commands_total"],
  ["Logins per second", "posthouse_logins_total"],
];

function live(container, stopped) {
  const past = RATES.map(() => []);
  let last = null;
  async function look() {
    const now = { at: performance.now(), values: await figures() };
    if (last !== null) {
      const seconds = (now.at - last.at) / 1000;
      RATES.forEach(([, name], at) => {
        past[at].push(((now.values[name] ?? 0) - (last.values[name] ?? 0)) / seconds);
        past[at].splice(0, past[at].length - LOOKS);
      });
    }
    last = now;
    container.replaceChildren(
      element("div", {}, element("dt", {}, "Connections"), element("dd", {}, number(now.values.posthouse_connections ?? 0))),
      ...RATES.map(([title], at) => element("div", {}, element("dt", {}, title),
        element("dd", {}, (past[at].at(-1) ?? 0).toFixed(1)), sparkline(past[at]))));
  }
  return look().finally(() => repeat(look, stopped));
}

export async function overview({ stopped }) {
  const [health, status] = await Promise.all([ask("GET", "/healthcheck"), ask("GET", "/status")]);
  const rates = element("dl", { class: "figures" });
  await live(rates, stopped);
  return [
    element("h1", {}, "Overview"), rates,
    element("h2", {}, "Health: ", element("span", { class: health.status }, health.status)),
    table("Checks", [
      ["Check", (check) => check.componentName],
      ["State", (check) => element("span", { class: check.status }, check.status)],
      ["Cause", (check) => check.cause ?? ""],
    ], health.checks ?? []),
    element("p", {}, `Version ${status.version}, ${status.engine}, running for ${Math.round((status.server?.uptime_seconds ?? 0) / 60)} minutes.`),
  ];
}

// ---- Domains and users ----

export async function domains({ again }) {
  const names = await ask("GET", "/domains");
  return [
    element("h1", {}, "Domains and users"),
    table("Domains", [
      ["Domain", (name) => link(`#/domains/${encodeURIComponent(name)}`, name)],
      ["", (name) => button("Remove", async () => {
        if (await confirmed(`Remove the domain ${name}? Its mail will no longer be accepted.`, "Remove")) await again(ask("DELETE", path("domains", name)));
      }, true)],
    ], names),
    form([["name", "Domain"]], "Add", ({ name }) => again(ask("PUT", path("domains", name)))),
  ];
}

export async function domain({ again, name }) {
  const users = await ask("GET", path("domains", name, "users"));
  return [
    element("h1", {}, name),
    table("Users", [["User", (user) => link(`#/users/${encodeURIComponent(user)}`, user)]], users),
    form([["local", "Local part (before the @)"], ["password", "Password", { type: "password", autocomplete: "new-password" }]], "Add",
      ({ local, password }) => again(ask("PUT", path("users", `${local}@${name}`), { password }))),
  ];
}

async function mailboxWithCounts(user, name) {
  const place = path("users", user, "mailboxes", name);
  const [messages, unseen] = await Promise.all(
    [ask("GET", `${place}/messageCount`), ask("GET", `${place}/unseenMessageCount`)]);
  return { name, messages, unseen };
}

function quotaLine(quota) {
  const limit = (value, show) => (value === -1 || value === null ? "no limit" : show(value));
  const { occupation, computed } = quota;
  return `${octets(occupation.size)} of ${limit(computed.size, octets)}, ${number(occupation.count)} messages of ${limit(computed.count, number)}`;
}

export async function user({ again, go, name }) {
  const [mailboxes, quota, channels] = await Promise.all([
    ask("GET", path("users", name, "mailboxes")), ask("GET", path("quota", "users", name)),
    ask("GET", path("servers", "channels", name))]);
  const counted = await Promise.all(mailboxes.map((mailbox) => mailboxWithCounts(name, mailbox.mailboxName)));
  return [
    element("h1", {}, name),
    element("p", {}, quotaLine(quota), ". ", link(`#/history/${encodeURIComponent(name)}`, "Message history")),
    table("Mailboxes", [
      ["Name", (mailbox) => mailbox.name],
      ["Messages", (mailbox) => number(mailbox.messages), "number"],
      ["Unread", (mailbox) => (mailbox.unseen === null ? "" : number(mailbox.unseen)), "number"],
    ], counted),
    sessions(channels, again),
    element("h2", {}, "Quota"),
    form([["size", "Size limit in MiB (leave empty to inherit the default)", { type: "number", min: 0, required: false }]], "Set",
      ({ size }) => again(ask("PUT", path("quota", "users", name), { size: size === "" ? null : Number(size) * 1048576 }))),
    element("h2", {}, "Account"),
    form([["password", "New password", { type: "password", autocomplete: "new-password" }]], "Set",
      ({ password }) => again(ask("PUT", `${path("users", name)}?force`, { password }))),
    button("Remove user and all mail", async () => {
      if (await confirmed(`Remove ${name} and all their mail? It can only be restored from a backup.`, "Remove")) {
        await again(ask("DELETE", path("users", name)), false);
        go("#/domains");
      }
    }, true),
  ];
}

// ---- What happened to a user's mail ----

export async function history({ again, name }) {
  const [events, deleted] = await Promise.all([
    ask("GET", `${path("users", name, "history")}?newest&limit=500`),
    ask("GET", path("deletedMessages", "users", name)).catch(() => [])]); // a token that only reads
  deleted.sort((one, other) => other.deletionDate.localeCompare(one.deletionDate));
  const restore = ({ messageId, originMailbox }) => ask("POST", `${path("deletedMessages", "users", name)}?action=restore`, {
    combinator: "and", criteria: [{ fieldName: "messageId", operator: "equals", value: messageId },
      { fieldName: "originMailboxes", operator: "equals", value: originMailbox }],
  });
  return [
    element("h1", {}, "Message history of ", link(`#/users/${encodeURIComponent(name)}`, name)),
    table("Deleted messages that can be restored", [
      ["Subject", (one) => one.subject],
      ["Mailbox", (one) => one.originMailbox],
      ["Deleted", (one) => one.deletionDate],
      ["", (one) => button("Restore", () => again(restore(one)))],
    ], deleted.slice(0, 500)),
    table("Events, newest first", [
      ["Time", (one) => one.time],
      ["Event", (one) => (one.reason ? `${one.event}: ${one.reason}` : one.event)],
      ["Mailbox", (one) => one.mailbox],
      ["Protocol", (one) => one.protocol ?? ""],
      ["Client", (one) => one.remote ?? ""],
      ["Sender", (one) => one.sender ?? ""],
      ["Message", (one) => one.message],
    ], events),
  ];
}

// ---- Connections ----

function sessions(channels, again) {
  return table("Connections", [
    ["User", (one) => (one.username ? link(`#/users/${encodeURIComponent(one.username)}`, one.username) : "")],
    ["Protocol", (one) => one.protocol],
    ["Client", (one) => one.remoteAddress],
    ["Connected since", (one) => one.connectionDate],
    ["TLS", (one) => (one.isEncrypted ? "yes" : "no")],
    ["", (one) => (one.username
      ? button("Disconnect user", () => again(ask("DELETE", path("servers", "channels", one.username))), true) : "")],
  ], channels);
}

export async function connections({ again }) {
  const channels = await ask("GET", "/servers/channels?limit=500");
  return [element("h1", {}, "Connections"), sessions(channels, again)];
}

// ---- Tasks ----

const TASKS = ["check", "fix-pop3-inconsistencies", "solve-mailbox-inconsistencies", "solve-message-inconsistencies",
  "recompute-counters", "recompute-quotas", "denormalize-metadata", "remove-orphaned-content", "index rebuild"];

function progressOf(task) {
  const { done, of } = task.additionalInformation?.progress ?? {};
  if (task.status !== "inProgress") return "";
  return of ? element("progress", { max: of, value: done, "aria-label": "Progress" }, `${done} of ${of}`) : number(done ?? 0);
}

export async function tasks({ again, stopped }) {
  const container = element("div");
  let last = "";
  async function look() {
    const all = await ask("GET", "/tasks?limit=100");
    if (JSON.stringify(all) === last) return; // whoever is in the table stays where he is
    last = JSON.stringify(all);
    container.replaceChildren(table("Tasks, newest first", [
      ["Task", (task) => task.type],
      ["State", (task) => element("span", { class: task.status }, task.status)],
      ["Progress", progressOf],
      ["Started", (task) => task.startedDate ?? ""],
      ["Error", (task) => task.additionalInformation?.error?.text ?? ""],
      ["", (task) => (["waiting", "inProgress"].includes(task.status)
        ? button("Cancel", () => again(ask("DELETE", path("tasks", task.taskId))), true) : "")],
    ], all));
  }
  await look();
  repeat(look, stopped);
  return [
    element("h1", {}, "Tasks"),
    form([["task", "Task", { options: TASKS }], ["dryRun", "Dry run", { type: "checkbox", required: false }]], "Start",
      ({ task, dryRun }) => again(ask("POST", `/tasks?task=${encodeURIComponent(task)}${dryRun ? "&dryRun" : ""}`))),
    container,
  ];
}

// ---- The store ----

export async function store() {
  const status = await ask("GET", "/status");
  const lacks = await ask("GET", "/schema").catch((error) => error);
  const statements = Object.entries(status.statements ?? {}).sort((one, other) => other[1].total_us - one[1].total_us);
  const remote = Object.entries(status.cassandra ?? {}).filter(([, value]) => typeof value !== "object");
  return [
    element("h1", {}, "Store"),
    element("p", {}, `${status.engine}; ${octets(status.store_octets ?? 0)} on this machine.`),
    !Array.isArray(lacks) ? element("p", { class: "unhealthy" }, `Cannot check the schema: ${lacks.detail ?? lacks.message}`)
      : lacks.length === 0 ? element("p", { class: "healthy" }, "The schema is complete.")
      : table("Missing from the schema", [["Problem", (one) => one.text], ["Statement that fixes it", (one) => one.statement ?? "none"]], lacks),
    remote.length > 0 ? table("Cassandra", [["", ([name]) => name], ["", ([, value]) => value, "number"]], remote) : null,
    status.cassandra ? table("Nodes", [
      ["Address", (node) => node.address],
      ["Datacenter", (node) => node.datacenter],
      ["State", (node) => element("span", { class: node.up ? "healthy" : "unhealthy" }, node.up ? "up" : "down")],
      ["Requests", (node) => number(node.requests), "number"],
      ["Errors", (node) => number(node.errors), "number"],
      ["Mean time", (node) => `${(node.mean_us / 1000).toFixed(2)} ms`, "number"],
      ["On disk", (node) => (node.disk_octets === undefined ? "" : octets(node.disk_octets)), "number"],
    ], status.cassandra.nodes.filter((node) => node.up !== null)) : null, // those of other datacenters are asked there
    table("Statements by total time", [
      ["Name", ([name]) => name],
      ["Count", ([, one]) => number(one.count), "number"],
      ["Failed", ([, one]) => number(one.failures), "number"],
      ["Mean time", ([, one]) => `${(one.total_us / one.count / 1000).toFixed(2)} ms`, "number"],
    ], statements),
  ];
}
