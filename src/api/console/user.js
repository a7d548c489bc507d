// The page of one user.

import { signInTab } from "./account.js";
import { action } from "./actions.js";
import { departure } from "./departure.js";
import { deleted, events } from "./history.js";
import { inventory } from "./inventory.js";
import { back, domainLink } from "./links.js";
import { section, tabbed } from "./list.js";
import { activity } from "./logins.js";
import { delivery, mailboxes } from "./mail.js";
import { actions, card, columns, facts, heading, link, meter, note, notice, octets, time } from "./page.js";
import { quotaAction } from "./quota.js";
import { ask, get, path, query } from "./server.js";
import { may } from "./session.js";
import { userState } from "./users.js";

// The members of `user show` that have a place of their own. All others are listed under "Addresses and rules".
const PLACED = ["access", "user", "id", "display_name", "suspended", "closed", "shared_mailbox", "last_login", "quota", "login_limits", "oidc_subject",
  "certificate_login", "tokens", "app_passwords", "push", "second_factor", "support", "deputies"];

function identity(context, account) {
  const { name } = context;
  return card("Account", facts([
    ["State", userState(account)],
    ["Name", account.display_name],
    ["Domain", name.includes("@") && domainLink(name.slice(name.lastIndexOf("@") + 1))],
    ["Last login", [time(account.last_login?.time, "Never"), account.last_login && ` by ${account.last_login.protocol}`]],
    ["Account id", account.id],
  ]), actions(
    action(context, "user set", "Change name", {
      verb: "Save",
      fields: [["displayName", "Display name", { required: false, value: account.display_name, autocapitalize: "words" }]],
      run: (values) => ask("PUT", `${path("users", name, "display-name")}?${new URLSearchParams(values)}`),
    }),
    action(context, "user rename", "Change address", {
      verb: "Rename",
      text: "The user keeps their mail, password and settings. Their sessions end, and their mail programs need the new address.",
      fields: [["address", "New address"], ["keep", "Keep the old address as an alias", { type: "checkbox", checked: true }],
        ["force", "Accept a shorter retention rule, which deletes mail", { type: "checkbox" }]],
      run: ({ address, keep, force }) => ask("POST", query(path("users", name, "rename", address), { noAlias: !keep, force })).then(() => address),
      then: (address) => context.go(`#${path("users", address)}`),
    })));
}

async function storage(context) {
  const place = path("quota", "users", context.name);
  const { occupation, computed, user: own } = await get(place);
  const source = (key) => (computed[key] === null || computed[key] < 0 ? ", no limit" : null);
  return [facts([
    ["Space", [meter("Space", occupation.size, computed.size, octets), source("size")]],
    ["Messages", [meter("Messages", occupation.count, computed.count), source("count")]],
    ["Quota", own.size === null && own.count === null ? "Inherited from the domain or the server" : "Set for this user"],
  ]), actions(quotaAction(context, "Change quota", place, own))];
}

const summary = async (context, account) => [
  columns(identity(context, account), may("quota show") && await section("Storage", () => storage(context))),
  card("Addresses and rules", inventory(account, PLACED) ?? note("This user has no aliases, groups, forwards, shares or rules of their own.")),
  departure(context, account),
];

const review = (context, account) => [card("Access to the account and its mail", inventory({ access: account.access }, []) ?? note("No one can open this account."))];

export async function user(context) {
  const account = await get(path("users", context.name, "account"));
  const name = account.user;
  return [
    back("#/users", "Users"),
    heading(name, may("trace") && link(query("#/trace", { recipient: name }), "Trace mail"), may("audit") && link(query("#/audit", { user: name }), "Audit records")),
    account.closed ? notice("warning", "This account is closed. Its mail is kept, and its mailbox takes no new mail.")
      : account.suspended && notice("error", "This user is suspended and cannot log in. Their mail still arrives."),
    account.administrator && !may("admin add") && notice("warning", "This user is an administrator. Changing their access needs rights at least as wide as theirs."),
    await tabbed({ ...context, name }, `#${path("users", name)}`, [
      ["", "Summary", summary],
      ["access", "Access", signInTab],
      ["review", "Review", review],
      (may("user logins") || may("connection list")) && ["logins", "Logins", activity],
      ["delivery", "Delivery", delivery],
      ["mailboxes", "Mailboxes", mailboxes],
      may("history") && ["history", "History", events],
      (may("deleted list") || may("deleted restore")) && ["deleted", "Deleted mail", deleted],
    ], account),
  ];
}
