// A user's message history and deleted messages.

import { action, finished } from "./actions.js";
import { traceLink } from "./links.js";
import { filters, local, pagedList, pageSize } from "./list.js";
import { brief, detail, element, note, time } from "./page.js";
import { ask, get, path } from "./server.js";
import { may } from "./session.js";
import { actor, EVENT_NAMES, eventBadge, senderText } from "./trace.js";

const FILTERED_EVENTS = 2000;
const HOUR_MS = 3600000;
const PERIODS = [["1", "The last hour"], ["24", "The last 24 hours"], ["168", "The last 7 days"], ["720", "The last 30 days"]];

const vaultOf = (context) => path("deletedMessages", "users", context.name);

// Criteria are [field, operator, value].
const restoreMatching = (context, ...criteria) => finished(ask("POST", `${vaultOf(context)}?action=restore`,
  { combinator: "and", criteria: criteria.map(([fieldName, operator, value]) => ({ fieldName, operator, value })) }));

function deletedList(context) {
  const place = vaultOf(context);
  const restore = ({ messageId, originMailbox }) => restoreMatching(context, ["messageId", "equals", messageId], ["originMailboxes", "equals", originMailbox]);
  return pagedList(context, {
    caption: "Deleted messages, newest first",
    search: "Sender or subject",
    whenEmpty: "There is no deleted message to restore. The setting vault.days decides how long they are kept.",
    load: ({ search, ...page }) => get(place, { ...page, text: search, newest: true }),
    columns: [
      ["Subject", (one) => brief(one.subject) || "(no subject)", "title"],
      ["Mailbox", (one) => brief(one.originMailbox)],
      ["Deleted", (one) => time(one.deletionDate), "time"],
      ["", (one) => action(context, "deleted restore", "Restore", { run: () => restore(one) }), "control"],
    ],
  });
}

// The help desk may restore mail, but not see it.
export const deleted = async (context) => [
  element("div", { class: "heading lead" }, note("A restored message returns to the folder that it was deleted from."),
    action(context, "deleted restore", "Restore by date", {
      verb: "Restore",
      fields: [["hours", "Restore everything that was deleted in", { options: PERIODS }]],
      run: ({ hours }) => restoreMatching(context, ["deletionDate", "afterOrEquals", new Date(Date.now() - hours * HOUR_MS).toISOString()]),
    })),
  may("deleted list") && await deletedList(context),
];

// Only the event of a delivery has the sender. Returns a function that adds it to the other events of a message, if ALL have the delivery.
function senderAdder(all) {
  const senders = new Map(all.filter((one) => one.message && one.sender !== undefined).map((one) => [one.message, one.sender]));
  return (one) => ({ ...one, sender: one.sender ?? senders.get(one.message) });
}

const senderCell = ({ sender, message }) => (sender === undefined ? message && ["Unknown", detail(`Message ${message}`)] : senderText(sender));

export async function events(context) {
  const [form, { event, text }] = filters(context, [["event", "Event", { options: [["", "Any"], ...EVENT_NAMES] }], ["text", "Containing", { placeholder: "Address, mailbox or reason" }]]);
  const read = (page) => get(path("users", context.name, "history"), { ...page, newest: true });
  const matches = (one) => (!event || one.event === event) && Object.values(one).join("\n").toLowerCase().includes(text.toLowerCase());
  const recent = (event || text) && await read({ limit: FILTERED_EVENTS });
  let addSender = recent && senderAdder(recent);
  async function readWithSenders(page) {
    const found = await read(page);
    const completed = found.map(senderAdder(found));
    if (completed.every((one) => !one.message || one.sender !== undefined)) return completed;
    addSender ||= senderAdder(await read({ limit: FILTERED_EVENTS }));
    return completed.map(addSender);
  }
  return [form, recent.length === FILTERED_EVENTS && note(`The filter covers the newest ${FILTERED_EVENTS} events. Trace searches all of them.`),
    await pagedList(context, {
      caption: "Events, newest first",
      size: pageSize() / 2,
      whenEmpty: recent ? "No event matches." : "Nothing is recorded for this user yet.",
      load: recent ? local(recent.map(addSender).filter(matches)) : readWithSenders,
      columns: [
        ["Time", (one) => traceLink(one.trace || one.message, time(one.time)) ?? time(one.time), "time"],
        ["Event", (one) => [eventBadge(one.event), " ", brief(one.to_mailbox ? `${one.mailbox} → ${one.to_mailbox}` : one.mailbox, 80), detail(brief(one.reason))]],
        ["Sender", senderCell],
        ["Recipient", (one) => brief(one.recipient ?? one.to)],
        ["Client", (one) => [one.protocol, detail([one.remote, actor(one)].filter(Boolean).join(" · "))]],
      ],
    })];
}
