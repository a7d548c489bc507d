// The outbound queue and the quarantine: the lists, and one message with its header.

import { action, finished } from "./actions.js";
import { back, traceLink } from "./links.js";
import { filters, local, pagedList, pageSize, section } from "./list.js";
import { actions, badge, brief, capitalized, card, detail, element, facts, heading, link, note, number, octets, preformatted, time } from "./page.js";
import { ask, get, path, query } from "./server.js";
import { isLimited, may } from "./session.js";
import { senderText } from "./trace.js";

const MAILS = "/mailQueues/outgoing/mails";
const STATES = [["", "Any"], ["new", "New"], ["deferred", "Deferred"], ["scheduled", "Scheduled"], ["held", "Held"], ["undeliverable", "Undeliverable"]];
const TONES = { deferred: "warning", held: "error", failed: "error", sent: "good" };
const HOLDS = {
  administrator: "Held by an administrator", account: "The account is suspended or removed", limit: "Over a sending limit",
  journal: "The journal refused its copy", quarantine: "Quarantined by a filter",
};
const RECIPIENTS_SHOWN = 2;

const stateBadge = (state) => badge(capitalized(state), TONES[state]);
const replyOf = (one) => one.reply && (one.remoteHost ? `${one.remoteHost}: ${one.reply}` : one.reply);
const pageOf = (mail) => (mail.hold === "quarantine" ? "quarantine" : "queue");

function reason(mail) {
  if (mail.state === "held") return mail.holdReason || HOLDS[mail.hold];
  return mail.deliveries.filter((one) => one.state === "pending").map(replyOf).find(Boolean);
}

function recipients({ recipients: all }) {
  return [all.slice(0, RECIPIENTS_SHOWN).map((one) => element("div", {}, brief(one, 80))), all.length > RECIPIENTS_SHOWN && detail(`and ${all.length - RECIPIENTS_SHOWN} more`)];
}

// With LEAVE, the caller's page ends when the message may be gone.
function mailActions(context, mail, leave) {
  const place = MAILS + path(mail.name);
  const act = (label, name, options) => action(context, `queue ${name}`, label, { run: () => ask("POST", `${place}?action=${name}`), ...options });
  const isQuarantined = mail.hold === "quarantine";
  return [
    mail.state === "deferred" && act("Retry", "retry", { then: leave }),
    mail.state === "held" ? act("Release", "release", { then: leave, text: isQuarantined && "A filter quarantined this message. Deliver it anyway?" }) : act("Hold", "hold"),
    action(context, "queue delete", "Delete", { isGrave: true, then: leave, text: "Delete this message? Its sender is not notified.", run: () => ask("DELETE", place) }),
  ];
}

function bulkActions(context, filter, isFiltered, verbs) {
  if (isLimited() && !filter.user) return null; // a task must name whose mail it changes
  return verbs.map((verb) => action(context, `queue ${verb.toLowerCase()}`, `${verb} ${isFiltered ? "matching" : "all"}`, {
    verb,
    isGrave: verb === "Delete",
    text: `${verb} ${isFiltered ? "the matching" : "all"} messages of this list, on every page?${verb === "Delete" ? " Their senders are not notified." : ""}`,
    run: () => finished(verb === "Delete" ? ask("DELETE", query(MAILS, filter)) : ask("POST", query(MAILS, { ...filter, action: verb.toLowerCase() }))),
  }));
}

async function list(context, { title, help, fixed, verbs, whenEmpty }) {
  const [form, chosen] = filters(context, [["user", "User"], ["sender", "Sender"], ["domain", "Recipient domain"], !fixed && ["state", "State", { options: STATES }]]);
  const filter = { ...chosen, ...fixed };
  const isFiltered = Object.values(chosen).some(Boolean);
  let hasMail = false;
  const mails = await pagedList(context, {
    caption: "Messages, oldest first",
    size: pageSize() / 2,
    whenEmpty: isFiltered ? "No message matches." : whenEmpty,
    load: (page) => get(MAILS, { ...filter, ...page }).then((found) => {
      hasMail = found.length > 0;
      return found;
    }),
    cursor: (mail) => mail.name,
    columns: [
      ["Queued", (mail) => (may("queue show") ? link(`#${path(pageOf(mail), mail.name)}`, time(mail.queuedDate)) : time(mail.queuedDate)), "time"],
      ["Sender", (mail) => [senderText(mail.sender), mail.user !== mail.sender && detail(mail.user)]],
      ["Recipients", recipients],
      ["Reason", (mail) => (fixed ? brief(reason(mail)) : [stateBadge(mail.state), detail(brief(reason(mail)))])],
      ["", (mail) => actions(mailActions(context, mail)), "control"],
    ],
  });
  const pauses = !fixed && may("destination list") && [" ", link("#/routing/destinations", "Paused destinations")];
  return [heading(title, hasMail && bulkActions(context, filter, isFiltered, verbs)), note(help, pauses), (hasMail || isFiltered) && form, mails];
}

export const queue = (context) => list(context, {
  title: "Queue", help: "Mail that waits to be sent, oldest first. Held mail stays until you release it.",
  verbs: ["Retry", "Hold", "Release", "Delete"], whenEmpty: "The queue is empty. To see what was sent, use Trace.",
});

export const quarantine = (context) => list(context, {
  title: "Quarantine", help: "Mail that a filter stopped. It stays until you release or delete it.", fixed: { state: "quarantined" },
  verbs: ["Release", "Delete"], whenEmpty: "No mail is quarantined. There is nothing to review.",
});

export async function queuedMail(context) {
  const mail = await get(MAILS + path(context.name));
  const parent = `#/${pageOf(mail)}`;
  return [
    back(parent, capitalized(pageOf(mail))), heading("Queued message", mailActions(context, mail, () => context.go(parent))),
    element("div", { class: "card" }, facts([
      ["State", [stateBadge(mail.state), mail.hold && ` ${HOLDS[mail.hold]}`]], ["Reason", brief(mail.holdReason, 1000)],
      ["Sender", senderText(mail.sender)], ["Account", mail.user], ["Queued", time(mail.queuedDate)], ["Next attempt", time(mail.nextDelivery)],
      ["Attempts", number(mail.attempts)], ["Size", octets(mail.size)], ["Queue id", mail.name], ["History", traceLink(mail.trace ?? mail.name, "Trace this message")],
    ])),
    await section("Recipients", () => pagedList(context, {
      caption: "Recipients",
      size: 5,
      load: local(mail.deliveries),
      columns: [["Recipient", (one) => one.recipient, "title"], ["State", (one) => stateBadge(one.state), "word"], ["Last reply", (one) => brief(replyOf(one), 500)]],
    })),
    card("Header", preformatted("Header", mail.header ?? "")),
  ];
}
