// The mail policy: settings, sender rules, send-as grants, posters and forwarding exceptions.

import { tabbed } from "./list.js";
import { badge, detail, heading } from "./page.js";
import { removal, ruleList, scopeField, scopeParameters, scopeText } from "./rules.js";
import { ask, path, query } from "./server.js";
import { isLimited, may } from "./session.js";

// [key, title, values, the values that a caller with limited domains may set]
const SETTINGS = [
  ["spam", "Spam", "file or tag", "file or tag"],
  ["spam-forwarding", "Forwarding of spam", "keep, always or never", "never"],
  ["outside-forwarding", "Forwarding to the outside", "allow or deny", "deny"],
  ["limit-per-hour", "Recipients per user and hour", "a number"],
  ["limit-per-day", "Recipients per user and day", "a number"],
  ["total-per-hour", "Recipients per domain and hour", "a number"],
  ["total-per-day", "Recipients per domain and day", "a number"],
  ["journal", "Journal", "an address or none", "an address in your domains"],
  ["hold-notice", "Notices of held mail", "on or off", "on or off"],
  ["language", "Language", "such as de, en or fr", "such as de, en or fr"],
];

const settingOptions = () => SETTINGS.map(([key, title, ...values]) => [key, title, values[isLimited() ? 1 : 0]])
  .filter(([, , values]) => values).map(([key, title, values]) => [key, `${title} (${values})`]);

const settings = ruleList({
  caption: "Settings",
  route: "/policy/settings",
  help: "A user's setting overrides the domain's, which overrides the one for everyone.",
  whenEmpty: "The defaults apply. Add a setting to change how spam, forwarding or sending limits are handled.",
  columns: [["Setting", ({ key }) => [SETTINGS.find((one) => one[0] === key)?.[1] ?? key, detail(key)], "title"],
    ["Applies to", (rule) => scopeText(rule.name)], ["Value", (rule) => rule.value]],
  add: () => ["policy set", "Add setting", {
    fields: [scopeField("name"), ["key", "Setting", { options: settingOptions() }], ["value", "Value"]],
    run: ({ name, key, value }) => ask("PUT", path("policy", "settings", name, key), { value }),
  }],
  remove: ({ name, key }) => removal("policy unset", `Remove ${key} for ${name}? The wider setting or the default applies again.`, () => path("policy", "settings", name, key)),
});

const senders = ruleList({
  caption: "Sender rules",
  route: "/policy/senders",
  help: "Blocked senders are refused. Allowed senders are not treated as spam, if their address is verified.",
  whenEmpty: "No sender is blocked or allowed. Add a rule for an address, a domain or a network.",
  columns: [["Sender", (rule) => rule.pattern, "title"], ["Action", (rule) => (rule.action === "block" ? badge("Blocked", "error") : badge("Allowed", "good")), "word"],
    ["Applies to", (rule) => scopeText(rule.scope)]],
  add: () => ["sender block", "Add rule", {
    fields: [["pattern", "Sender", { hint: "An address, a domain with its subdomains, or a network." }],
      ["action", "Action", { options: [["block", "Block"], ["allow", "Allow"]] }], scopeField("scope")],
    run: ({ pattern, action, scope }) => ask("PUT", query(path("policy", "senders", pattern), scopeParameters(scope)), { action }),
  }],
  remove: ({ pattern, scope }) => removal("sender remove", `Remove the rule for ${pattern}?`, () => query(path("policy", "senders", pattern), scopeParameters(scope))),
});

const sendAs = ruleList({
  caption: "Send-as grants",
  route: "/policy/send-as",
  help: "A grant lets a user, or the members of a group, send from another address. It gives no access to its mail.",
  whenEmpty: "Users can send only from their own addresses. Add a grant for a shared address.",
  columns: [["Address", (rule) => rule.address, "title"], ["Used by", (rule) => rule.user]],
  add: () => ["send-as grant", "Add grant", {
    fields: [["address", "Address to send from"], ["user", "User or group"]],
    run: ({ address, user }) => ask("PUT", path("policy", "send-as", address, user)),
  }],
  remove: ({ address, user }) => removal("send-as revoke", `${user} can no longer send from ${address}.`, () => path("policy", "send-as", address, user)),
});

const posters = ruleList({
  caption: "Posters",
  route: "/policy/posters",
  help: "A group that has posters refuses mail from everyone else.",
  whenEmpty: "Anyone can write to every group. Add a poster to restrict one.",
  columns: [["Group", (rule) => rule.group, "title"], ["Poster", (rule) => [rule.who, rule.state === "removed" && [" ", badge("Removed")]]]],
  add: () => ["poster add", "Add poster", {
    fields: [["group", "Group"], ["who", "Poster", { hint: "A user, a group, a local domain or a network." }]],
    run: ({ group, who }) => ask("PUT", path("policy", "posters", group, who)),
  }],
  remove: ({ group, who, state }) => (state === "removed"
    ? removal("poster remove", `Remove this entry? If ${group} has no other poster, everyone can then write to it.`,
      () => query(path("policy", "posters", group, who), { open: "true" }))
    : removal("poster remove", `Remove ${who} from the posters of ${group}? The group stays closed to everyone else.`,
      () => path("policy", "posters", group, who))),
});

const forwarding = ruleList({
  caption: "Forwarding exceptions",
  route: "/policy/forwarding",
  help: "Where the setting outside-forwarding is deny, users can still forward to these targets.",
  whenEmpty: "There are no exceptions. Add one for an outside address or domain that you trust.",
  columns: [["Target", (rule) => rule.target, "title"], ["Applies to", (rule) => scopeText(rule.scope)]],
  add: () => ["forwarding allow", "Add exception", {
    fields: [["target", "Outside address or domain"], scopeField("scope")],
    run: ({ target, scope }) => ask("PUT", query(path("policy", "forwarding", target), scopeParameters(scope))),
  }],
  remove: ({ target, scope }) => removal("forwarding remove", `Remove the exception for ${target}?`, () => query(path("policy", "forwarding", target), scopeParameters(scope))),
});

export const policy = async (context) => [heading("Policy"), await tabbed(context, "#/policy", [
  may("policy list") && ["", "Settings", settings],
  may("sender list") && ["senders", "Senders", senders],
  may("send-as list") && ["send-as", "Send-as", sendAs],
  may("poster list") && ["posters", "Posters", posters],
  may("forwarding list") && ["forwarding", "Forwarding", forwarding],
])];
