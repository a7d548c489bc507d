// Retention rules with their preview, and legal holds.

import { action } from "./actions.js";
import { filters, pagedList, tabbed } from "./list.js";
import { actions, brief, counted, detail, heading, note, notice, number, octets, paragraph, time } from "./page.js";
import { ruleList, scopeField, scopeText } from "./rules.js";
import { ask, get, path, query } from "./server.js";
import { isLimited, may, session } from "./session.js";

const PERIODS = { never: "No limit", expires: "Until its Expires field" };

const ALL_MAILBOXES = "*";

function estimate({ expired = 0, bytes: size = 0, waiting, partial, warning }) {
  return [
    paragraph("Nothing has changed yet. With this change, the next daily run deletes ", `${counted(expired, "message")} (${octets(size)}).`),
    waiting > 0 && paragraph(`Later runs delete ${counted(waiting, "old message")} that arrived only recently.`),
    partial && notice("warning", "These figures cover only the first users, so the real ones can be much higher."),
    warning && notice("warning", warning),
  ];
}

// Returns the options of an action that sends a dry run first.
const withEstimate = (send) => ({ preview: (values) => send(values, true).then(estimate), run: (values) => send(values, false) });
const ruleRoute = (name, mailbox, dryRun) => query(path("policy", "retention", name), { mailbox: mailbox === ALL_MAILBOXES ? "" : mailbox, dryRun });

const rules = ruleList({
  caption: "Retention rules",
  route: "/policy/retention",
  help: "Rules delete old mail once a day. A user's rules come first, then the domain's, then those for everyone.",
  whenEmpty: "Mail is kept until users delete it. Add a rule, for example to empty Trash after 30 days.",
  columns: [
    ["Applies to", (rule) => scopeText(rule.name), "title"],
    ["Mailbox", (rule) => (rule.mailbox === ALL_MAILBOXES || !rule.mailbox ? "All mailboxes" : brief(rule.mailbox))],
    ["Kept for", (rule) => rule.days.split(" ").map((word) => PERIODS[word] ?? counted(Number(word), "day")).join(", or ")],
  ],
  add: () => ["retention set", "Add rule", {
    fields: [scopeField("name"), ["mailbox", "Mailbox", { required: false, hint: "A name, or a special use such as \\Trash or \\Junk. Leave empty for all." }],
      ["days", "Days to keep", { pattern: "\\d+|never|(\\d+[ ,])?expires",
        hint: "A number, or never for an exemption. With expires, or 90 expires, the Expires field of a message counts." }]],
    ...withEstimate(({ name, mailbox, days }, dryRun) => ask("PUT", ruleRoute(name, mailbox, dryRun), { days })),
  }],
  remove: ({ name, mailbox }) => ["retention remove", "Remove", withEstimate((_, dryRun) => ask("DELETE", ruleRoute(name, mailbox, dryRun)))],
});

async function preview(context) {
  const [form, { name }] = filters(context, [["name", isLimited() ? "User or domain" : "User, domain, or all",
    { required: true, placeholder: session.get().domains[0] ?? "all" }]], "Preview");
  return [note("Shows what the rules would delete now. Nothing is changed."), form, name !== "" && [await pagedList(context, {
    caption: "Affected mailboxes",
    whenEmpty: "The rules would delete nothing.",
    load: (page) => get(path("policy", "retention", name, "preview"), page),
    columns: [
      ["Mailbox", (one) => [one.user, detail(brief(one.mailbox))], "title"],
      ["Rule", (one) => brief(one.rule)],
      ["Deleted now", (one) => number(one.messages), "number"],
      ["Size", (one) => octets(one.bytes), "number"],
      ["Later", (one) => number(one.waiting), "number"],
    ],
  }), actions(action(context, "retention apply", "Apply now", {
    isGrave: true,
    text: `Delete the old mail of ${name} now, without waiting for the daily run? This starts a task.`,
    run: () => ask("POST", path("policy", "retention", name, "apply")),
  }))]];
}

export const retention = async (context) => [heading("Retention"), await tabbed(context, "#/retention", [
  ["", "Rules", rules], may("retention preview") && ["preview", "Preview", preview]])];

const holdList = ruleList({
  caption: "Legal holds",
  route: "/holds",
  help: "Under a hold, deleted mail is preserved and the account cannot be removed.",
  whenEmpty: "No hold is in place. Place one to preserve the mail of a user or a domain.",
  columns: [["On", (hold) => hold.name, "title"], ["Reason", (hold) => brief(hold.reason)], ["Placed by", (hold) => hold.author], ["Since", (hold) => time(hold.since), "time"]],
  add: () => ["hold add", "Place hold", {
    verb: "Place hold",
    fields: [["name", "User or domain"], ["reason", "Reason", { hint: "Such as a case number." }]],
    run: ({ name, reason }) => ask("POST", path("holds", name), { reason }),
  }],
  remove: ({ name, id }) => ["hold remove", "End hold", {
    text: `The mail that only this hold preserves for ${name} can then be deleted permanently.`, run: () => ask("DELETE", path("holds", name, id)),
  }],
});

export const holds = async (context) => [heading("Legal holds"), await holdList(context)];
