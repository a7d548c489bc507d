// The overview: live rates, health and the state of backups.

import { backup } from "./backup.js";
import { repeat } from "./list.js";
import { element, number, table } from "./page.js";
import { figures, get, healthReport } from "./server.js";

const SAMPLES = 60;
const RATES = [
  ["Deliveries per second", "posthouse_deliveries_total"],
  ["Commands per second", "posthouse_commands_total"],
  ["Logins per second", "posthouse_logins_total"],
];

function live(container, stopped) {
  const past = RATES.map(() => []);
  let last = null;
  async function sample() {
    const now = { at: performance.now(), values: await figures() };
    if (last !== null) {
      const seconds = (now.at - last.at) / 1000;
      RATES.forEach(([, name], at) => {
        past[at].push(((now.values[name] ?? 0) - (last.values[name] ?? 0)) / seconds);
        past[at].splice(0, past[at].length - SAMPLES);
      });
    }
    last = now;
    container.replaceChildren(
      element("div", {}, element("dt", {}, "Connections"), element("dd", {}, number(now.values.posthouse_connections ?? 0))),
      ...RATES.map(([title], at) => element("div", {}, element("dt", {}, title),
        element("dd", {}, (past[at].at(-1) ?? 0).toFixed(1)))));
  }
  return sample().finally(() => repeat(sample, stopped));
}

export async function overview({ stopped }) {
  const [health, status, backupState] = await Promise.all([healthReport(), get("/status"), backup()]);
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
    backupState,
    element("p", { class: "note" }, `Version ${status.version}, ${status.engine}, running for ${Math.round((status.server?.uptime_seconds ?? 0) / 60)} minutes.`),
  ];
}
