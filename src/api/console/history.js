// A user's message history and deleted messages.

import { action, finished } from "./actions.js";
import { traceLink } from "./links.js";
import { filters, pagedList, pageSize } from "./list.js";
import { brief, detail, element, note, time } from "./page.js";
import { ask, get, path } from "./server.js";
import { may } from "./session.js";
import { actor, EVENT_NAMES, eventBadge } from "./trace.js";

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

export async function events(context) {
  const [form, { event, text }] = filters(context, [["event", "Event", { options: [["", "Any"], ...EVENT_NAMES] }], ["text", "Containing", { placeholder: "Address, mailbox or reason" }]]);
  const read = (page) => get(path("users", context.name, "history"), { ...page, newest: true });
  const matches = (one) => (!event || one.event === event) && Object.values(one).join("\n").toLowerCase().includes(text.toLowerCase());
  const recent = (event || text) && await read({ limit: FILTERED_EVENTS });
  return [form, recent.length === FILTERED_EVENTS && note(`The filter covers the newest ${FILTERED_EVENTS} events. Trace searches all of them.`),
    await pagedList(context, {
      caption: "Events, newest first",
      size: pageSize() / 2,
      whenEmpty: recent ? "No event matches." : "Nothing is recorded for this user yet.",
      load: recent ? async ({ offset, limit }) => recent.filter(matches).slice(Number(offset), Number(offset) + limit) : read,
      columns: [
        ["Time", (one) => traceLink(one.trace || one.message, time(one.time)) ?? time(one.time), "time"],
        ["Event", (one) => [eventBadge(one.event), " ", brief(one.to_mailbox ? `${one.mailbox} → ${one.to_mailbox}` : one.mailbox, 80), detail(brief(one.reason))]],
        ["Sender", (one) => brief(one.sender, 80)],
        ["Recipient", (one) => brief(one.recipient ?? one.to)],
        ["Client", (one) => [one.protocol, detail([one.remote, actor(one)].filter(Boolean).join(" · "))]],
      ],
    })];
}
