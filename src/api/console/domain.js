// The page of one domain.

import { action, finished } from "./actions.js";
import { addAddress, addressList } from "./addresses.js";
import { trafficCharts } from "./chart.js";
import { dkim, dns } from "./dns.js";
import { domainState } from "./domains.js";
import { back } from "./links.js";
import { section, tabbed } from "./list.js";
import { actions, card, columns, counted, facts, heading, meter, notice, octets, table } from "./page.js";
import { quotaAction, quotaText, sizeText } from "./quota.js";
import { reports } from "./reports.js";
import { ask, get, path } from "./server.js";
import { isLimited, may } from "./session.js";
import { addUser, userList } from "./users.js";

const ISOLATION = [["default", "As set for the server"], ["on", "On"], ["off", "Off"]];

async function usage(context, details) {
  const place = path("quota", "domains", context.name);
  const each = may("quota show") && await get(place);
  const limit = (key, label, format = String) => [key, label, { required: false, value: details[key] === null ? "" : format(details[key]) }];
  return [facts([
    details.customer && ["Customer", `${details.customer}: the figures are for ${details.customer_domains.join(", ")} together`],
    ["Users", meter("Users", details.customer_users ?? details.users, details.user_limit)],
    ["Storage", meter("Storage", details.customer_bytes ?? details.bytes, details.bytes_limit, octets)],
    ["Messages", meter("Messages", details.customer_messages ?? details.messages, details.messages_limit)],
    each && ["Quota for each user", quotaText(each.computed)],
  ]), actions(action(context, "domain set", "Change limits", {
    verb: "Save",
    text: "These limits apply to the domain as a whole. Leave a field empty for no limit.",
    fields: [limit("user_limit", "Users"), limit("bytes_limit", "Storage, such as 50G", sizeText), limit("messages_limit", "Messages")],
    run: (values) => ask("PUT", path("domains", context.name, "settings"),
      Object.fromEntries(Object.entries(values).map(([key, value]) => [key, value || "none"]))),
  }), each && !isLimited() && quotaAction(context, "Change user quota", place, each.domain))];
}

function state(context, details) {
  const { name } = context;
  const place = path("domains", name, "suspended");
  return card("State", facts([
    ["State", domainState(details)],
    ["Isolation", details.isolated ? "On: no shares, send-as or listings cross into other domains." : "Off: users can share with other domains."],
  ]), actions(
    action(context, "domain set", "Change isolation", {
      verb: "Save", text: "A domain that was given to a customer is always isolated.",
      fields: [["isolation", "Isolation", { options: ISOLATION, value: details.isolation }]],
      run: (values) => ask("PUT", path("domains", name, "settings"), values),
    }),
    details.suspended ? action(context, "domain resume", "Resume domain", { run: () => ask("DELETE", place) })
      : action(context, "domain suspend", "Suspend domain", {
        isGrave: true, verb: "Suspend", text: `The users of ${name} can no longer log in or send, and their sessions end.`, run: () => ask("PUT", place),
      }),
    action(context, "domain remove", "Remove domain", {
      isGrave: true,
      verb: "Remove",
      text: `Mail for ${name} will no longer be accepted. This deletes ${counted(details.users, "user")} and `
        + `${counted(details.messages, "message")}, which can only be restored from a backup. `
        + "Aliases, group members and forwards of other domains that lead to its users are removed too.",
      fields: [["name", "Type the domain's name to confirm"]],
      run: (values) => {
        if (values.name !== name) throw new Error("That is not the domain's name.");
        return finished(ask("POST", path("domains", name, "removal"), { "with-users": true }));
      },
      then: () => context.go("#/domains"),
    })));
}

async function aliasDomains(context) {
  const place = path("domains", context.name, "aliases");
  const remove = ({ source }) => action(context, "alias remove", "Remove", {
    isGrave: true, text: `Mail for ${source} will no longer go to ${context.name}.`, run: () => ask("DELETE", place + path(source)),
  });
  return section(["Alias domains", action(context, "alias add", "Add alias domain", {
    verb: "Add",
    fields: [["source", "Domain", { hint: `Add it under Domains first. Mail for each of its addresses goes to the same name at ${context.name}.` }]],
    run: ({ source }) => ask("PUT", place + path(source)),
  })], async () => table("Alias domains", [["Domain", (one) => one.source], ["", remove, "control"]], await get(place),
    "None. An alias domain receives mail for the same names as this one."));
}

export async function domain(context) {
  const { name } = context;
  const details = await get(path("domains", name, "details"));
  return [
    back("#/domains", "Domains"), heading(name, context.tab === "aliases" ? addAddress(context, "alias") : ["", "users"].includes(context.tab) && addUser(context, name)),
    details.suspended && notice("error", "This domain is suspended. Its users cannot log in or send."),
    await tabbed(context, `#${path("domains", name)}`, [
      ["", "Summary", async () => [columns(await section("Usage and limits", () => usage(context, details)), state(context, details)),
        may("alias list") && await aliasDomains(context)]],
      may("user list") && ["users", "Users", () => userList(context, name)],
      may("alias list") && ["aliases", "Aliases", () => addressList(context, "alias", name)],
      may("statistics") && ["traffic", "Traffic", async () => trafficCharts(await get("/statistics", { domain: name }))],
      may("domain check") && ["dns", "DNS", dns],
      may("dkim list") && ["dkim", "DKIM", dkim],
      may("reports") && ["reports", "Reports", reports],
    ]),
  ];
}
