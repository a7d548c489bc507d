// Lockouts, certificates and API tokens.

import { action } from "./actions.js";
import { local, pagedList } from "./list.js";
import { badge, brief, capitalized, card, copyable, detail, heading, note, number, paragraph, time } from "./page.js";
import { ask, get, path } from "./server.js";
import { isLimited } from "./session.js";

const CERTIFICATE_TONES = { valid: "good", pending: "warning", failed: "error" };

export async function lockouts(context) {
  const clear = (one) => action(context, "lockout clear", "Unlock", { run: () => ask("DELETE", path("servers", "lockouts", one.user || one.address)) });
  const clearAll = !isLimited() && action(context, "lockout clear", "Unlock all", {
    text: "End all lockouts on this server? Anyone who is guessing passwords can then continue.", run: () => ask("DELETE", "/servers/lockouts"),
  });
  return [heading("Lockouts", clearAll), note("Users and addresses that this server refuses for a while after failed logins."), await pagedList(context, {
    caption: "Lockouts",
    whenEmpty: "Nobody is locked out. If a user cannot log in, check their page for a suspension or a login limit.",
    load: (page) => get("/servers/lockouts", page),
    columns: [
      ["User", (one) => brief(one.user) || "Any user", "title"],
      ["Client", (one) => one.address || "Any address"],
      ["Failures", (one) => number(one.failures), "number"],
      ["Until", (one) => time(one.until), "time"],
      ["", clear, "control"],
    ],
  })];
}

export async function certificates(context) {
  const renew = ({ name }) => action(context, "certificate renew", "Renew", {
    text: `Order a new certificate for ${name} now? Certificate authorities limit how often you can.`, run: () => ask("POST", path("certificates", name, "renew")),
  });
  return [heading("Certificates"), note("The certificates that the server orders and renews by ACME. Those from files are not listed."), await pagedList(context, {
    caption: "Certificates",
    whenEmpty: "The server orders no certificates. To turn that on, add the acme section to its configuration.",
    load: (page) => get("/certificates", page),
    columns: [
      ["Name", (one) => one.name, "title"],
      ["State", (one) => [badge(capitalized(one.state), CERTIFICATE_TONES[one.state]), detail(brief(one.error, 300))]],
      ["Expires", (one) => time(one.expires), "time"],
      ["Next order", (one) => time(one.next_order), "time"],
      ["", renew, "control"],
    ],
  })];
}

export async function tokens(context) {
  const revoke = ({ name }) => action(context, "token revoke", "Revoke", {
    isGrave: true, text: `Programs that use the token “${name}” lose their access immediately.`, run: () => ask("DELETE", path("tokens", name)),
  });
  return [heading("API tokens"), await pagedList(context, {
    caption: "API tokens",
    whenEmpty: "There are no tokens. Scripts need one to use the admin API.",
    load: local(await get("/tokens")),
    columns: [
      ["Name", (one) => one.name, "title"],
      ["Scopes", (one) => [brief(one.scopes, 200), detail(one.domains !== "all" && brief(one.domains))]],
      ["Created", (one) => time(one.created), "time"],
      ["Expires", (one) => (Date.parse(one.expires) < Date.now() ? badge("Expired", "error") : time(one.expires, "Never")), "time",
        (one) => Date.parse(one.expires) || Number.MAX_VALUE],
      ["", revoke, "control"],
    ],
  }), card("Create a token", paragraph("Run this on the server. Add --domain to limit the token to some domains."),
    copyable("the command", "posthouse token create NAME --scope read --days 90"))];
}
