// The view of recent logins.

import { card, dateTime, paragraph, request } from "./client.js";
import { element } from "./page.js";

const PROTOCOLS = new Map([
  ["account", "This page"],
  ["console", "The administration console"],
  ["imap", "Reading mail (IMAP)"],
  ["pop3", "Downloading mail (POP3)"],
  ["submission", "Sending mail (SMTP)"],
  ["managesieve", "Editing filters (ManageSieve)"],
  ["jmap", "Reading or sending mail (JMAP)"],
]);
const CREDENTIALS = new Map([
  ["password", "your password"],
  ["app-password", "the app password"],
  ["token", "the token"],
  ["oidc", "single sign-on"],
  ["certificate", "a certificate"],
  ["support", "support access for"],
]);

function row({ time, first, protocol, address, credential }) {
  const [, kind, name] = credential.match(/^([^:]*):?(.*)$/s);
  const [latest, earliest] = [dateTime(time), dateTime(first)];
  return element("li", {}, element("div", {},
    `${PROTOCOLS.get(protocol) ?? protocol} from ${address || "an unknown address"}`,
    element("small", {}, `With ${CREDENTIALS.get(kind) ?? kind}`, name ? [" “", element("bdi", {}, name), "”"] : null),
    element("small", {}, latest === earliest ? latest : `${latest}, and earlier since ${earliest}`)));
}

export async function logins() {
  const { logins: items, days } = await request("GET", "logins");
  return [
    paragraph("If you do not recognise one of these, change your password, revoke the app password that it names, and tell your administrator."),
    card(`The last ${days} days`, items.length === 0 ? paragraph("None.") : element("ul", { class: "items" }, items.map(row))),
  ];
}
