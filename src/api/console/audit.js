// The audit log, with filters.

import { filters, pagedList, pageSize } from "./list.js";
import { badge, brief, detail, heading, time } from "./page.js";
import { get } from "./server.js";

const TYPES = [["", "Any"], ["change", "Changes"], ["read", "Reads"], ["access", "Access to accounts"]];

// The log names a request without an operation by its route.
const TITLES = new Map([["POST /session", "Sign-in"], ["POST /session/sso", "Single sign-on"], ["DELETE /session", "Sign-out"]]);
const titleOf = (operation) => TITLES.get(operation) ?? operation;
const operationOf = (title) => [...TITLES].find(([, one]) => one.toLowerCase() === title.toLowerCase())?.[0] ?? title;

const describe = (values) => Object.entries(values ?? {}).map(([key, value]) => `${key}: ${value}`).join("; ");

// Returns the instant of a local DAY and CLOCK time.
const instant = (day, clock) => day && new Date(`${day}T${clock}`).toISOString().replace(/\.\d+Z$/, "Z");

export async function audit(context) {
  const [form, { since, until, operation, ...filter }] = filters(context, [["user", "Target"], ["actor", "Actor"], ["operation", "Operation"],
    ["since", "Since", { type: "date" }], ["until", "Until", { type: "date" }], ["type", "Type", { options: TYPES }]]);
  return [heading("Audit log"), form, await pagedList(context, {
    caption: "Records, newest first",
    size: pageSize() / 2,
    whenEmpty: "No record matches. Try fewer filters.",
    load: (page) => get("/audit", { ...page, ...filter, operation: operationOf(operation),
      since: instant(since, "00:00:00"), until: instant(until, "23:59:59") }),
    cursor: (record) => record.id,
    columns: [
      ["Time", (record) => time(record.time), "time"],
      ["Operation", (record) => [titleOf(record.operation), record.result !== "ok" && [" ", badge(record.result, "error")], detail(brief(describe(record.arguments)))], "title"],
      ["Target", (record) => brief(record.target)],
      ["Actor", (record) => [record.actor, detail(record.sudo_user && `sudo by ${record.sudo_user}`),
        detail(`${record.remote}, ${record.via} on ${record.server}`)]],
    ],
  })];
}
