// Finding messages in the history, and what happened to one of them for each recipient.

import { lines } from "./inventory.js";
import { back } from "./links.js";
import { filters, local, pagedList, pageSize } from "./list.js";
import { badge, brief, capitalized, card, columns, detail, element, empty, facts, heading, link, note, notice, time } from "./page.js";
import { get, query } from "./server.js";

// The tone of each event. Those without one happen to a stored copy, and do not change the outcome of the delivery.
const EVENTS = new Map(Object.entries({
  stored: "good", sent: "good", queued: "note", forwarded: "note", redirected: "note", released: "note", deferred: "warning", held: "warning",
  withheld: "warning", discarded: "warning", refused: "error", failed: "error", expired: "error", canceled: "error",
  read: "", copied: "", moved: "", deleted: "", restored: "",
}));
const PERIODS = [["1d", "Last 24 hours"], ["1h", "Last hour"], ["7d", "Last 7 days"], ["all", "All history"]];
const OUTCOMES = [["", "Any"], ["failed", "Bounced"], ["refused", "Refused"]];
const RECIPIENTS_SHOWN = 3;
const TIMELINES = 6;
const EVENTS_SHOWN = 8;

export const EVENT_NAMES = [...EVENTS.keys()].map((name) => [name, capitalized(name)]);
export const eventBadge = (name) => badge(capitalized(name), EVENTS.get(name) || "note");
export const senderText = (sender) => (sender === "" ? "<> (a bounce or notice)" : brief(sender, 80));

// Returns [recipient, events] pairs. An event of the queue names its recipient, and there `user` is the account that sent the message.
function byRecipient(events) {
  const groups = new Map();
  for (const event of events) {
    const key = event.recipient || event.user || event.to || "All recipients";
    groups.set(key, groups.get(key) ?? []).get(key).push(event);
  }
  return [...groups];
}

const outcome = (events) => (events.findLast((one) => EVENTS.get(one.event)) ?? events.at(-1)).event;

// Names who acted, unless it was the owner of the mailbox.
export const actor = (event) => [event.by && `by ${event.by}`, event.credential?.startsWith("support:") && event.credential].filter(Boolean).join(", ");

function step(event, recipient, message) {
  const about = [
    event.mailbox && (event.to_mailbox ? `From ${event.mailbox} to ${event.to_mailbox}` : `Mailbox ${event.mailbox}`),
    event.to && event.to !== recipient && `addressed to ${event.to}`,
    event.sender !== undefined && event.sender !== message.sender && `sender ${event.sender || "<>"}`,
    actor(event), event.protocol, event.remote, event.server && `on ${event.server}`,
  ].filter(Boolean).join(" · ");
  return element("li", { class: EVENTS.get(event.event) || "note" }, element("strong", {}, capitalized(event.event)), time(event.time, "", true),
    event.reason && element("div", { class: "reason" }, brief(event.reason, 400)), detail(brief(about, 400)));
}

function timeline(recipient, events, message) {
  const list = (part) => element("ol", { class: "timeline" }, part.map((event) => step(event, recipient, message)));
  const later = events.slice(EVENTS_SHOWN);
  return card([brief(recipient), eventBadge(outcome(events))], list(events.slice(0, EVENTS_SHOWN)),
    later.length > 0 && element("details", {}, element("summary", {}, `${later.length} more`), list(later)));
}

function details(message) {
  const all = byRecipient(message.events);
  const cards = (part) => columns(part.map(([recipient, events]) => timeline(recipient, events, message)));
  return [
    element("div", { class: "card" }, facts([["Sender", senderText(message.sender)], ...(message.from ? [["From", brief(message.from, 300)]] : []),
      ["Message-ID", brief(message.message_id, 300)], ["Trace id", message.id]])),
    cards(all.slice(0, TIMELINES)),
    all.length > TIMELINES && element("details", {}, element("summary", {}, `${all.length - TIMELINES} more recipients`), cards(all.slice(TIMELINES))),
  ];
}

const warnings = ({ truncated, unanswered }) => [
  truncated && notice("warning", "There are too many events, so some were left out. Narrow the search."),
  unanswered.map((one) => notice("warning", `Events may be missing, because ${one.server} did not answer: ${one.reason}`)),
];

function outcomes({ events }) {
  const all = byRecipient(events);
  return [lines(all.slice(0, RECIPIENTS_SHOWN).map(([recipient, own]) => [eventBadge(outcome(own)), " ", brief(recipient, 80)])),
    all.length > RECIPIENTS_SHOWN && detail(`and ${all.length - RECIPIENTS_SHOWN} more`)];
}

async function oneMessage(message) {
  const found = await get("/trace", { message });
  return [back("#/trace", "Trace"), heading("Message"), warnings(found),
    found.messages.length > 0 ? found.messages.map(details) : empty("The history has nothing about this message. It may be older than history.days.")];
}

export async function trace(context) {
  const wanted = new URLSearchParams(location.hash.split("?")[1]).get("message");
  if (wanted) return oneMessage(wanted);
  const [form, { sender, recipient, id, outcome: only, since }] = filters(context, [
    ["sender", "From", { placeholder: "Address or domain" }], ["recipient", "To", { placeholder: "Address or domain" }],
    ["id", "Message-ID or trace id"], ["outcome", "Outcome", { options: OUTCOMES }], ["since", "Period", { options: PERIODS }]], "Search");
  const isTraceId = /^[0-9a-f-]{36}$/i.test(id);
  const flags = { failed: only === "failed" ? "true" : "", refused: only === "refused" ? "true" : "" };
  const found = await get("/trace", { sender, recipient, ...flags, [isTraceId ? "message" : "messageId"]: id, since: since === "all" || id ? "" : since })
    .catch((problem) => {
      if (problem.status === 401) throw problem;
      return problem;
    });
  if (found instanceof Error) return [heading("Trace"), form, element("p", { class: "error", role: "alert" }, found.message)];
  const opener = (one) => (one.id ? link(query("#/trace", { message: one.id }), time(one.events[0].time)) : time(one.events[0].time));
  return [heading("Trace"), form, warnings(found), await pagedList(context, {
    caption: "Messages, newest first",
    size: pageSize() / 2,
    whenEmpty: "No message matches. Try a longer period, or only the domain.",
    load: local(found.messages.toReversed()),
    columns: [
      ["Time", opener, "time"],
      ["Sender", (one) => [senderText(one.sender), one.from && detail(["From: ", brief(one.from, 80)]), detail(brief(one.message_id, 60))], "title"],
      ["Recipients", (one) => [outcomes(one), !one.id && detail(brief(one.events.at(-1).reason))]],
    ],
  }), found.more && note(`These are the newest ${found.messages.length} messages. Narrow the search to see older ones.`)];
}
