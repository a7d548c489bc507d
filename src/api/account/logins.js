// The view of recent logins.

import { card, dateTime, paragraph, request } from "./client.js";
import { element } from "./page.js";
import { t, tNodes } from "./texts.js";

const protocols = () => new Map([
  ["account", t("This page")],
  ["console", t("The administration console")],
  ["imap", t("Reading mail (IMAP)")],
  ["pop3", t("Downloading mail (POP3)")],
  ["submission", t("Sending mail (SMTP)")],
  ["managesieve", t("Editing filters (ManageSieve)")],
  ["jmap", t("Reading or sending mail (JMAP)")],
]);
const credentials = () => new Map([
  ["password", t("With your password")],
  ["app-password", t("With the app password")],
  ["token", t("With the token")],
  ["oidc", t("With single sign-on")],
  ["certificate", t("With a certificate")],
  ["support", t("With support access for")],
]);

function row({ time, first, protocol, address, credential }) {
  const [, kind, name] = credential.match(/^([^:]*):?(.*)$/s);
  const [latest, earliest] = [dateTime(time), dateTime(first)];
  return element("li", {}, element("div", {},
    t("{{activity}} from {{address}}", { activity: protocols().get(protocol) ?? protocol, address: address || t("an unknown address") }),
    element("small", {}, credentials().get(kind) ?? kind, name ? [" ", tNodes("“{{name}}”", { name: element("bdi", {}, name) })] : null),
    element("small", {}, latest === earliest ? latest : t("{{latest}}, and earlier since {{earliest}}", { latest, earliest }))));
}

export async function logins() {
  const { logins: items, days } = await request("GET", "logins");
  return [
    paragraph(t("If you do not recognise one of these, change your password, revoke the app password that it names, and tell your administrator.")),
    card(t("The last {{count}} days", { count: days }), items.length === 0 ? paragraph(t("None.")) : element("ul", { class: "items" }, items.map(row))),
  ];
}
