// A domain's DNS records and DKIM keys.

import { action, inform } from "./actions.js";
import { actions, badge, brief, button, card, code, copyable, detail, element, facts, note, paragraph, table, time } from "./page.js";
import { ask, get, path, query } from "./server.js";

const STATUS = { ok: ["Correct", "good"], missing: ["Missing", "error"], wrong: ["Wrong", "error"], unknown: ["Not checked", "warning"] };
const KEY_STATES = { active: ["Signing", "good"], pending: ["Pending", "warning"], retired: ["Retired", "note"] };
const PURPOSES = {
  mx: "Mail server", address: "Server address", mta_sts: "MTA-STS", mta_sts_host: "MTA-STS host", srv: "Client setup", tls_reports: "TLS reports", tlsa: "DANE",
  host_spf: "SPF of the server", autoconfig: "Client setup", autodiscover: "Client setup",
};
const FOUND_MAX = 5;

const needsWork = (record) => record.status !== "ok" && record.required;

function record(one, isOpen) {
  const [text, tone] = STATUS[one.status];
  const found = one.found.slice(0, FOUND_MAX).map((value) => element("div", {}, code(brief(value, 500))));
  return element("details", { class: "record", open: isOpen },
    element("summary", {}, badge(text, one.status === "missing" && !one.required ? "note" : tone), " ", element("strong", {}, PURPOSES[one.purpose] ?? one.purpose.toUpperCase()), " ",
      element("span", { class: "note" }, `${one.type} ${one.name}`)),
    facts([
      ["Name", copyable(`the name ${one.name}`, one.name)],
      ["Expected", one.expected && copyable(`the value for ${one.name}`, one.expected)],
      ["Found", found.length > 0 ? [found, one.found.length > FOUND_MAX && detail(`and ${one.found.length - FOUND_MAX} more`)]
        : element("span", { class: "note" }, one.status === "unknown" ? "No answer" : "Nothing")],
      ["Problem", one.problem && [one.problem, detail(one.impact)]],
      ["To do", one.remedy],
    ]));
}

export async function dns(context) {
  const records = await get(path("domains", context.name, "dns"));
  const open = records.filter(needsWork);
  const zone = records.map((one) => one.record).filter(Boolean).join("\n");
  const group = (title, members) => members.length > 0 && card(title, members.map((one) => record(one, one === open[0])));
  return [
    element("div", { class: "heading" },
      element("span", { class: open.length > 0 ? "error" : "good" }, open.length === 0 ? "All required records are correct."
        : `${open.length} of the required records ${open.length === 1 ? "needs" : "need"} attention. Publish them at your DNS provider.`),
      actions(button("Show as zone file", () => inform("Zone file", copyable("the zone file", zone))), button("Check again", () => context.again()))),
    group("Required", records.filter((one) => one.required)),
    group("Optional", records.filter((one) => !one.required)),
  ];
}

const showKey = (key) => inform(`DNS record for ${key.selector}`, paragraph("Publish this TXT record at your DNS provider."),
  facts([["Name", copyable("the name", key.name)], ["Value", copyable("the value", key.value)]]));

function keyActions(context, key) {
  const place = () => path("domains", context.name, "dkim", key.selector);
  return actions(
    button("DNS record", () => showKey(key)),
    key.state !== "active" && action(context, "dkim activate", "Activate", {
      text: `Mail will be signed with ${key.selector}, and the previous key is retired. The server first checks that the record is published.`,
      fields: [["force", "Skip the DNS check", { type: "checkbox" }]],
      run: ({ force }) => ask("POST", query(`${place()}/activate`, { force })),
    }),
    action(context, "dkim remove", "Remove", {
      isGrave: true,
      text: key.state === "active" ? `${key.selector} signs this domain's mail. Without a key, receivers may treat its mail as spam.`
        : `Remove the key ${key.selector}? Then delete its DNS record.`,
      run: () => ask("DELETE", place()),
    }));
}

export async function dkim(context) {
  const place = path("domains", context.name, "dkim");
  const keys = await get(place);
  const generate = action(context, "dkim generate", keys.length === 0 ? "Create key" : "Start rotation", {
    verb: "Create key",
    fields: [["algorithm", "Algorithm", { options: [["rsa", "RSA"], ["ed25519", "Ed25519, in addition to RSA"]] }],
      ["selector", "Selector (optional)", { required: false }]],
    run: ({ algorithm, selector }) => ask("POST", place, { algorithm, selector: selector || undefined }),
    then: (key) => showKey(key).then(() => context.again()),
  });
  return [
    card(["Keys", generate], table("DKIM keys", [
      ["Selector", (key) => key.selector, "title"],
      ["State", (key) => badge(...KEY_STATES[key.state]), "word"],
      ["Algorithm", (key) => (key.algorithm === "rsa" ? "RSA" : "Ed25519"), "word"],
      ["Created", (key) => time(key.created), "time"],
      ["", (key) => keyActions(context, key), "control"],
    ], keys, "This domain has no key of its own. Create one, so that receivers can verify its mail.")),
    generate && keys.length > 0 && note("To rotate: create a key, publish its DNS record, then activate it. Remove the retired key a week later."),
  ];
}
