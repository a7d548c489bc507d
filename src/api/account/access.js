// Views of the account itself: storage, the password, app passwords and the settings for a mail program.

import { card, checkbox, dateTime, field, form, paragraph, report, request, session } from "./client.js";
import { button, confirmed, element, octets } from "./page.js";

const PROTOCOLS = new Map([
  ["imap", "Read mail (IMAP)"],
  ["submission", "Send mail (SMTP)"],
  ["pop3", "Download mail (POP3)"],
  ["managesieve", "Edit filters (ManageSieve)"],
  ["jmap", "Read and send mail, and edit filters (JMAP)"],
]);
const ROLES = { IMAP: "Incoming mail (IMAP)", POP3: "Incoming mail (POP3)", SMTP: "Outgoing mail (SMTP)", ManageSieve: "Filters (ManageSieve)" };

function meter(label, used, max, format, whenFull) {
  return [
    paragraph(`${label}: ${format(used)} of ${format(max)}`),
    element("progress", { value: max === 0 ? 1 : used, max: max || 1, "aria-label": label }),
    used >= max ? element("p", { class: "error" }, whenFull) : null,
  ];
}

// `total` is the quota that all users of the domain share, if there is one.
function usage(label, used, max, total, format) {
  const own = max === "none" ? [paragraph(`${label}: ${format(used)}${total ? "" : ", no limit"}`)]
    : meter(label, used, max, format, "Your mailbox is full. Delete mail to receive new messages.");
  return !total ? own : own.concat(meter(`${label} of everyone in your domain`, total.used, total.max, format,
    "Your domain is full, so you receive no new messages. Delete mail, or ask your administrator."));
}

function replyState({ enabled, from, until }) {
  if (!enabled || (until && Date.parse(until) <= Date.now())) return "Off.";
  const start = from && Date.parse(from) > Date.now() ? `Starts ${dateTime(from)}.` : "On.";
  return until ? `${start} Ends ${dateTime(until)}.` : start;
}

function forwardState({ targets, keep_copy: keepsCopy }) {
  return targets.length === 0 ? "Off." : `Your mail goes to ${targets.join(", ")}. ${keepsCopy ? "You keep a copy." : "You keep no copy."}`;
}

export async function overview() {
  const [quota, reply, forwards] = await Promise.all([
    request("GET", "quota"),
    request("GET", "out-of-office").then(replyState),
    request("GET", "forwarding").then(forwardState, (failure) => failure.message),
  ]);
  return [
    card("Storage", usage("Space", quota.octets, quota.octets_max, quota.domain_octets, octets),
      usage("Messages", quota.messages, quota.messages_max, quota.domain_messages, (count) => count.toLocaleString())),
    card("Out of office", paragraph(reply)),
    card("Forwarding", paragraph(forwards)),
  ];
}

const SECRET = { type: "password", required: true, autocomplete: "new-password" };

const newPasswordFields = (account) => [
  field("new", "New password", { ...SECRET, hint: `At least ${account.password_min_length} characters.` }),
  field("repeated", "Repeat the new password", SECRET),
];

function newPassword(data) {
  if (data.get("new") !== data.get("repeated")) throw new Error("The two new passwords differ.");
  return data.get("new");
}

// The view of the link that `user invite` prints.
export async function invitation(token, done) {
  const account = await request("POST", "invitation", { invitation: token });
  return [paragraph(`Choose the password of ${account.user}.`), form([
    element("input", { autocomplete: "username", value: account.user, hidden: true }),
    ...newPasswordFields(account),
  ], "Set password", (data) => request("POST", "invitation/accept", { invitation: token, new: newPassword(data) }).then(done))];
}

export function password(account) {
  if (!account.can_change_password) {
    return [paragraph("Your password is kept in your organisation's directory, so it cannot be changed here. Change it as you do for your other work accounts, or ask your administrator.")];
  }
  return [paragraph(account.needs_app_password ? "" : "Your mail programs will ask for the new password. ", "App passwords stay valid."), form([
    element("input", { autocomplete: "username", value: account.user, hidden: true }), // for password managers
    field("current", "Current password", { ...SECRET, autocomplete: "current-password" }),
    ...newPasswordFields(account),
  ], "Change password", async (data, made) => {
    const before = session.get();
    const { token } = await request("POST", "password", { current: data.get("current"), new: newPassword(data) });
    if (session.get() === before) session.set(token);
    made.reset();
    report("Your password has been changed.");
  })];
}

function appPasswordRow(item, changed) {
  async function revoke() {
    if (!await confirmed(`Revoke "${item.name}"? The program that uses it can no longer sign in.`, "Revoke")) return;
    await request("POST", "app-passwords/revoke", { name: item.name });
    await changed();
    document.getElementById("view").focus({ preventScroll: true });
    report(`Revoked "${item.name}".`);
  }
  const action = button("Revoke", () => revoke().catch((failure) => report(failure.message)), true);
  action.ariaLabel = `Revoke ${item.name}`;
  return element("li", {}, element("div", {}, item.name,
    element("small", {}, item.protocols.split(" ").map((name) => PROTOCOLS.get(name)?.match(/\((.*)\)/)[1] ?? name).join(", ")),
    element("small", {}, `Created ${dateTime(item.created)}`),
    element("small", {}, item.last_used === "never" ? "Never used" : `Last used ${dateTime(item.last_used)}`)), action);
}

export async function appPasswords() {
  const created = element("div", { tabindex: "-1" });
  const list = element("div");
  async function reload() {
    const items = (await request("GET", "app-passwords")).app_passwords;
    const changed = () => {
      created.replaceChildren();
      return reload();
    };
    list.replaceChildren(items.length === 0 ? paragraph("You have none.")
      : element("ul", { class: "items" }, items.map((item) => appPasswordRow(item, changed))));
  }
  await reload();
  return [
    paragraph("Give each device or program its own password. If you lose the device, revoke just that one. App passwords do not open this page."),
    created,
    card("Your app passwords", list),
    form([
      element("h2", {}, "New app password"),
      field("name", "Name", { required: true, autocomplete: "off", hint: "For example: Phone" }),
      element("fieldset", {}, element("legend", {}, "It can"),
        [...PROTOCOLS].map(([name, label], index) => checkbox("protocol", label, index < 2, name))),
    ], "Create", async (data, made) => {
      if (!data.has("protocol")) throw new Error("Select at least one use.");
      const name = data.get("name").trim();
      const answer = await request("POST", "app-passwords", { name, protocols: data.getAll("protocol").join(" ") });
      created.replaceChildren(card(`Password for "${name}"`, element("p", { class: "secret" }, answer.password),
        paragraph("Enter it in the program now. It is not shown again.")));
      created.focus();
      made.reset();
      await reload();
    }),
  ];
}

function serverCard(server, all) {
  const { protocol, host, port } = server;
  const security = (one) => (one.implicit_tls ? "SSL/TLS" : "STARTTLS");
  const other = all.find((one) => one.protocol === protocol && one !== server);
  const rows = protocol === "JMAP"
    ? [["Address", `https://${host}${port === 443 ? "" : `:${port}`}/.well-known/jmap`]]
    : [["Server", host], ["Port", port], ["Security", security(server)]];
  if (other) rows.push(["Alternative", `Port ${other.port} with ${security(other)}`]);
  return card(ROLES[protocol] ?? protocol, definitions(rows));
}

const definitions = (rows) => element("dl", {}, rows.flatMap(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));

export async function mailProgram(account) {
  const { servers } = await request("GET", "mail-program");
  if (servers.length === 0) return [paragraph("This server has no settings to show. Ask your administrator.")];
  const preferred = servers.filter((server, index) => servers[index - 1]?.protocol !== server.protocol);
  const profile = `../.well-known/mobileconfig?emailaddress=${encodeURIComponent(account.user)}`;
  const hasProfile = account.user.includes("@") && servers.some(({ protocol }) => protocol === "IMAP" || protocol === "POP3");
  return [
    paragraph("Many programs need only your address and password. If yours asks for more, enter these settings."),
    hasProfile && paragraph(element("a", { href: profile }, "Download a profile for iPhone, iPad or Mac")),
    card("Signing in", definitions([["User name", account.user], ["Password", account.needs_app_password ? "An app password" : "Your password, or an app password"]])),
    ...preferred.map((server) => serverCard(server, servers)),
  ];
}
