// Views of the account itself: storage, the password, app passwords and the settings for a mail program.

import { card, checkbox, dateTime, field, form, paragraph, report, request, session } from "./client.js";
import { button, confirmed, element, octets } from "./page.js";
import { locale, t } from "./texts.js";

const protocols = () => new Map([
  ["imap", t("Read mail (IMAP)")],
  ["submission", t("Send mail (SMTP)")],
  ["pop3", t("Download mail (POP3)")],
  ["managesieve", t("Edit filters (ManageSieve)")],
  ["jmap", t("Read and send mail, and edit filters (JMAP)")],
]);
const roles = () => ({
  IMAP: t("Incoming mail (IMAP)"), POP3: t("Incoming mail (POP3)"), SMTP: t("Outgoing mail (SMTP)"), ManageSieve: t("Filters (ManageSieve)"),
});
const SHORT_NAMES = { imap: "IMAP", submission: "SMTP", pop3: "POP3", managesieve: "ManageSieve", jmap: "JMAP" };

function meter(label, used, max, format, whenFull) {
  return [
    paragraph(t("{{label}}: {{used}} of {{limit}}", { label, used: format(used), limit: format(max) })),
    element("progress", { value: max === 0 ? 1 : used, max: max || 1, "aria-label": label }),
    used >= max ? element("p", { class: "error" }, whenFull) : null,
  ];
}

// `total` is the quota that all users of the domain share, if there is one.
function usage([label, totalLabel], used, max, total, format) {
  const values = { label, used: format(used) };
  const own = max === "none" ? [paragraph(total ? t("{{label}}: {{used}}", values) : t("{{label}}: {{used}}, no limit", values))]
    : meter(label, used, max, format, t("Your mailbox is full. Delete mail to receive new messages."));
  return !total ? own : own.concat(meter(totalLabel, total.used, total.max, format,
    t("Your domain is full, so you receive no new messages. Delete mail, or ask your administrator.")));
}

function replyState({ enabled, from, until }) {
  if (!enabled || (until && Date.parse(until) <= Date.now())) return t("Off.");
  const start = from && Date.parse(from) > Date.now() ? t("Starts {{date}}.", { date: dateTime(from) }) : t("On.");
  return until ? `${start} ${t("Ends {{date}}.", { date: dateTime(until) })}` : start;
}

function forwardState({ targets, keep_copy: keepsCopy }) {
  return targets.length === 0 ? t("Off.")
    : `${t("Your mail goes to {{addresses}}.", { addresses: targets.join(", ") })} ${keepsCopy ? t("You keep a copy.") : t("You keep no copy.")}`;
}

export async function overview() {
  const [quota, reply, forwards] = await Promise.all([
    request("GET", "quota"),
    request("GET", "out-of-office").then(replyState),
    request("GET", "forwarding").then(forwardState, (failure) => failure.message),
  ]);
  return [
    card(t("Storage"), usage([t("Space"), t("Space of everyone in your domain")], quota.bytes, quota.bytes_max, quota.domain_bytes, octets),
      usage([t("Messages"), t("Messages of everyone in your domain")], quota.messages, quota.messages_max, quota.domain_messages, (count) => count.toLocaleString(locale()))),
    card(t("Out of office"), paragraph(reply)),
    card(t("Forwarding"), paragraph(forwards)),
  ];
}

const SECRET = { type: "password", required: true, autocomplete: "new-password" };

const newPasswordFields = (account) => [
  field("new", t("New password"), { ...SECRET, hint: t("At least {{count}} characters.", { count: account.password_min_length }) }),
  field("repeated", t("Repeat the new password"), SECRET),
];

function newPassword(data) {
  if (data.get("new") !== data.get("repeated")) throw new Error(t("The two new passwords differ."));
  return data.get("new");
}

// The view of the link that `user invite` prints.
export async function invitation(token, done) {
  const account = await request("POST", "invitation", { invitation: token });
  return [paragraph(t("Choose the password of {{user}}.", { user: account.user })), form([
    element("input", { autocomplete: "username", value: account.user, hidden: true }),
    ...newPasswordFields(account),
  ], t("Set password"), (data) => request("POST", "invitation/accept", { invitation: token, new: newPassword(data) }).then(done))];
}

export function password(account) {
  if (!account.can_change_password) {
    return [paragraph(t("Your password is kept in your organisation's directory, so it cannot be changed here. Change it as you do for your other work accounts, or ask your administrator."))];
  }
  return [paragraph(account.needs_app_password ? "" : `${t("Your mail programs will ask for the new password.")} `, t("App passwords stay valid.")), form([
    element("input", { autocomplete: "username", value: account.user, hidden: true }), // for password managers
    field("current", t("Current password"), { ...SECRET, autocomplete: "current-password" }),
    ...newPasswordFields(account),
  ], t("Change password"), async (data, made) => {
    const before = session.get();
    const { token } = await request("POST", "password", { current: data.get("current"), new: newPassword(data) });
    if (session.get() === before) session.set(token);
    made.reset();
    report(t("Your password has been changed."));
  })];
}

function appPasswordRow(item, changed) {
  async function revoke() {
    if (!await confirmed(t("Revoke \"{{name}}\"? The program that uses it can no longer sign in.", item), t("Revoke"))) return;
    await request("POST", "app-passwords/revoke", { name: item.name });
    await changed();
    document.getElementById("view").focus({ preventScroll: true });
    report(t("Revoked \"{{name}}\".", item));
  }
  const action = button(t("Revoke"), () => revoke().catch((failure) => report(failure.message)), true);
  action.ariaLabel = t("Revoke {{name}}", item);
  return element("li", {}, element("div", {}, item.name,
    element("small", {}, item.protocols.split(" ").map((name) => SHORT_NAMES[name] ?? name).join(", ")),
    element("small", {}, t("Created {{date}}", { date: dateTime(item.created) })),
    element("small", {}, item.last_used === "never" ? t("Never used") : t("Last used {{date}}", { date: dateTime(item.last_used) }))), action);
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
    list.replaceChildren(items.length === 0 ? paragraph(t("You have none."))
      : element("ul", { class: "items" }, items.map((item) => appPasswordRow(item, changed))));
  }
  await reload();
  return [
    paragraph(t("Give each device or program its own password. If you lose the device, revoke just that one. App passwords do not open this page.")),
    created,
    card(t("Your app passwords"), list),
    form([
      element("h2", {}, t("New app password")),
      field("name", t("Name"), { required: true, autocomplete: "off", hint: t("For example: Phone") }),
      element("fieldset", {}, element("legend", {}, t("It can")),
        [...protocols()].map(([name, label], index) => checkbox("protocol", label, index < 2, name))),
    ], t("Create"), async (data, made) => {
      if (!data.has("protocol")) throw new Error(t("Select at least one use."));
      const name = data.get("name").trim();
      const answer = await request("POST", "app-passwords", { name, protocols: data.getAll("protocol").join(" ") });
      created.replaceChildren(card(t("Password for \"{{name}}\"", { name }), element("p", { class: "secret" }, answer.password),
        paragraph(t("Enter it in the program now. It is not shown again."))));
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
    ? [[t("Address"), `https://${host}${port === 443 ? "" : `:${port}`}/.well-known/jmap`]]
    : [[t("Server"), host], [t("Port"), port], [t("Security"), security(server)]];
  if (other) rows.push([t("Alternative"), t("Port {{port}} with {{security}}", { port: other.port, security: security(other) })]);
  return card(roles()[protocol] ?? protocol, definitions(rows));
}

const definitions = (rows) => element("dl", {}, rows.flatMap(([term, value]) => [element("dt", {}, term), element("dd", {}, value)]));

export async function mailProgram(account) {
  const { servers } = await request("GET", "mail-program");
  if (servers.length === 0) return [paragraph(t("This server has no settings to show. Ask your administrator."))];
  const preferred = servers.filter((server, index) => servers[index - 1]?.protocol !== server.protocol);
  const profile = `../.well-known/mobileconfig?emailaddress=${encodeURIComponent(account.user)}`;
  const hasProfile = account.user.includes("@") && servers.some(({ protocol }) => protocol === "IMAP" || protocol === "POP3");
  return [
    paragraph(t("Many programs need only your address and password. If yours asks for more, enter these settings.")),
    hasProfile && paragraph(element("a", { href: profile }, t("Download a profile for iPhone, iPad or Mac"))),
    card(t("Signing in"), definitions([[t("User name"), account.user], [t("Password"), account.needs_app_password ? t("An app password") : t("Your password, or an app password")]])),
    ...preferred.map((server) => serverCard(server, servers)),
  ];
}
