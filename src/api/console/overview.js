// The overview: what needs attention, the traffic of the last day and month, and the state of the server.

import { backup } from "./backup.js";
import { trafficCharts } from "./chart.js";
import { failure, isPhone, repeat, section } from "./list.js";
import { badge, card, code, columns, counted, detail, element, facts, heading, link, note, number, present, time } from "./page.js";
import { get } from "./server.js";
import { isLimited, may, mayAll } from "./session.js";

const SEVERITIES = { critical: ["Critical", "error"], warning: ["Warning", "warning"], notice: ["Notice", "note"] };
const shownOfAKind = () => (isPhone() ? 1 : 3);

// A remedy quotes commands with backticks.
const withCode = (text) => text.split("`").map((part, at) => (at % 2 === 1 ? code(part) : part));

// A customer's administrator has no shell.
function item({ severity, text, remedy, command, page, since, servers }, at) {
  const id = `attention-${at}`;
  const open = page !== "" && link(page, "Open");
  if (open) open.setAttribute("aria-describedby", id);
  const advice = detail([withCode(remedy), " Since ", time(since), servers ? `, on ${servers.join(", ")}.` : "."]);
  return element("li", {}, badge(...SEVERITIES[severity]), element("div", {}, element("span", { id }, text), advice, !isLimited() && code(command)), open);
}

// With many domains, most items are alike. The first few of each kind are shown, and the others are folded.
function itemList(items, openKinds) {
  const groups = Map.groupBy(items.entries(), ([, one]) => `${one.severity} ${one.kind}`);
  const list = (entries) => element("ul", { class: "attention" }, entries.map(([at, one]) => item(one, at)));
  return [...groups].map(([kind, entries]) => [
    list(entries.slice(0, shownOfAKind())),
    entries.length > shownOfAKind() && element("details", {
      class: "alike", open: openKinds.has(kind), ontoggle: ({ target }) => (target.open ? openKinds.add(kind) : openKinds.delete(kind)),
    }, element("summary", {}, `${number(entries.length - shownOfAKind())} more of this kind`), list(entries.slice(shownOfAKind()))),
  ]);
}

function dnsState({ domains, checked, running, oldest }) {
  if (domains === 0) return [];
  return [`DNS records were checked for ${number(checked)} of ${counted(domains, "domain")}`,
    oldest && ["; the oldest result is from ", time(oldest)], ".", running && " The check continues."];
}

// Polls while the server checks the DNS. The list is left alone while the focus is in it.
async function attention({ stopped }) {
  const list = element("div");
  const state = note();
  const openKinds = new Set();
  let isFinal = false;
  async function refresh() {
    if (list.contains(document.activeElement)) return;
    const { items, dns } = await get("/attention");
    const whenEmpty = dns.running ? note("Nothing so far.") : element("p", { class: "good" }, "Nothing needs attention.");
    list.replaceChildren(...present([items.length === 0 ? whenEmpty : itemList(items, openKinds)]));
    state.replaceChildren(...present(dnsState(dns)));
    isFinal = !dns.running;
  }
  await refresh();
  repeat(refresh, () => isFinal || stopped());
  return [list, state];
}

function uptime(seconds) {
  const [size, unit] = [[86400, "day"], [3600, "hour"]].find(([length]) => seconds >= 2 * length) ?? [60, "minute"];
  return counted(Math.floor(seconds / size), unit);
}

async function server() {
  const status = await get("/status");
  return facts([
    ["Version", status.version],
    ["Store", status.engine === "sqlite" ? "SQLite" : "Cassandra"],
    ["Running for", uptime(status.server?.uptime_seconds ?? 0)],
    ["Connections", number(status.server?.connections ?? 0)],
  ]);
}

const traffic = () => get("/statistics").then(trafficCharts, (problem) => card("Traffic", failure("Not available", problem)));

export async function overview(context) {
  const [items, charts, ...cards] = await Promise.all([
    section("Needs attention", () => attention(context)),
    may("statistics") && traffic(),
    mayAll("status") && section("Server", server),
    mayAll("backup state") && backup(),
  ]);
  return [heading("Overview"), items, charts, columns(cards)];
}
