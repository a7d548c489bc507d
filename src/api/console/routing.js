// Routes, relay recipients, paused destinations and the route test.

import { failure, filters, local, pagedList, tabbed } from "./list.js";
import { badge, brief, code, heading, note } from "./page.js";
import { removal, ruleList } from "./rules.js";
import { ask, path } from "./server.js";
import { may } from "./session.js";
import { eventBadge } from "./trace.js";

const routes = ruleList({
  caption: "Routes",
  route: "/policy/routes",
  help: "A route sends the mail for an address or a domain to another server or program.",
  whenEmpty: "There are no routes. Add one to pass mail to a ticket system or to another server.",
  columns: [["Recipient", (rule) => rule.pattern, "title"], ["Next hop", (rule) => code(rule.hop)]],
  add: () => ["route add", "Add route", {
    fields: [["pattern", "Address or domain"], ["hop", "Next hop", { hint: "smtp:HOST[:PORT], lmtp:HOST[:PORT], lmtp:unix:PATH or default." }]],
    run: ({ pattern, hop }) => ask("PUT", path("policy", "routes", pattern), { hop }),
  }],
  remove: ({ pattern }) => removal("route remove", `Remove the route for ${pattern}?`, () => path("policy", "routes", pattern)),
});

const relayRecipients = ruleList({
  caption: "Relay recipients",
  route: "/policy/relay-recipients",
  help: "The server accepts mail for these outside addresses and domains, and sends it on.",
  whenEmpty: "There are none. Add one to act as a gateway or a backup MX.",
  columns: [["Recipient", (rule) => rule.pattern]],
  add: () => ["relay-recipient add", "Add recipient", {
    fields: [["pattern", "Outside address or domain"]],
    run: ({ pattern }) => ask("PUT", path("policy", "relay-recipients", pattern)),
  }],
  remove: ({ pattern }) => removal("relay-recipient remove", `Mail for ${pattern} will be refused.`, () => path("policy", "relay-recipients", pattern)),
});

const DESTINATION_STATES = { pause: "Paused", "soft-bounce": "Soft bounce" };
const destinationText = (name) => (name === "all" ? "All destinations" : name);

const destinations = ruleList({
  caption: "Destinations",
  route: "/policy/destinations",
  help: "A pause keeps the mail for an outside domain in the queue. A soft bounce retries the mail that the domain refuses permanently.",
  whenEmpty: "No destination is paused. Add a rule while a provider blocks this server.",
  columns: [["Destination", (rule) => destinationText(rule.destination), "title"], ["State", (rule) => badge(DESTINATION_STATES[rule.action], "warning"), "word"]],
  add: () => ["destination pause", "Add rule", {
    text: "Mail that waits longer than outbound.lifetime_seconds is still returned to its sender.",
    fields: [["destination", "Destination", { hint: "An outside domain, or all." }],
      ["action", "Action", { options: [["pause", "Pause sending"], ["soft-bounce", "Soft bounce: retry after permanent errors"]] }]],
    run: ({ destination, action }) => ask("PUT", path("policy", "destinations", destination, action)),
  }],
  remove: ({ destination }) => ["destination resume", "Resume", {
    isGrave: false,
    text: `End the rule for ${destinationText(destination).toLowerCase()}, and retry the deferred mail?`,
    run: () => ask("DELETE", path("policy", "destinations", destination)),
  }],
});

async function test(context) {
  const [form, { from, to, client, kind }] = filters(context, [["from", "From", { required: true }], ["to", "To", { required: true }],
    ["client", "Client IP (optional)"], ["kind", "Message", { options: [["", "Ordinary"], ["spam", "Spam"]] }]], "Test");
  const show = (outcomes) => pagedList(context, {
    caption: "Outcomes",
    key: "outcome-", // the address has the field "from"
    load: local(outcomes),
    columns: [
      ["Recipient", (one) => (one.event === "stored" ? one.user : one.recipient || one.user || to), "title"],
      ["Outcome", (one) => eventBadge(one.event), "word"],
      ["Where", (one) => brief(one.mailbox || one.next_hop)],
      ["Reason", (one) => brief(one.reason, 300)],
    ],
  });
  return [note("Shows what would happen to a message. Nothing is stored or sent."), form, from !== "" && to !== ""
    && await ask("POST", "/policy/route-test", { from, to, client: client || undefined, spam: kind === "spam" }).then(show, (problem) => failure("Cannot test", problem))];
}

export const routing = async (context) => [heading("Routing"), await tabbed(context, "#/routing", [
  may("route list") && ["routes", "Routes", routes],
  may("relay-recipient list") && ["relay", "Relay recipients", relayRecipients],
  may("destination list") && ["destinations", "Destinations", destinations],
  may("route test") && ["test", "Route test", test],
])];
