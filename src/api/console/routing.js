// Routes, relay recipients and the route test.

import { failure, filters, local, pagedList, tabbed } from "./list.js";
import { brief, code, heading, note } from "./page.js";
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
  may("route test") && ["test", "Route test", test],
])];
