// The ways into a user's account: the password, the second factor, login limits, app passwords and support grants.

import { action, inform } from "./actions.js";
import { row } from "./inventory.js";
import { pagedList, section } from "./list.js";
import { actions, badge, brief, card, copyable, facts, paragraph, table, time } from "./page.js";
import { ask, get, path, query } from "./server.js";
import { may } from "./session.js";
import { createInvitation, showInvitation } from "./users.js";

const SECOND_FACTORS = { totp: "Authenticator app", oidc: "At the identity provider" };

function credentials(context, account) {
  const { name } = context;
  const { protocols = "all", networks = "all" } = account.login_limits ?? {};
  return card("Sign-in", facts([
    ["Second factor", SECOND_FACTORS[account.second_factor] ? badge(SECOND_FACTORS[account.second_factor], "good") : badge("Off")],
    ["Protocols", protocols],
    ["Networks", networks],
    ...["oidc_subject", "certificate_login", "tokens", "push"].map((key) => row(key, account[key])),
  ]), actions(
    action(context, "user passwd", "Set password", {
      text: "Their sessions, app passwords and tokens end.",
      fields: [["password", "New password", { type: "password", autocomplete: "new-password" }]],
      run: (values) => ask("PUT", `${path("users", name)}?force`, values),
    }),
    action(context, "user invite", "Create reset link", {
      verb: "Create",
      text: "The user sets a new password with the link. The old one stays valid until then.",
      run: () => createInvitation(name),
      then: showInvitation,
    }),
    action(context, "user set", "Limit logins", {
      verb: "Save",
      text: "Enter lists with commas, or all. The user's sessions end.",
      fields: [["protocols", "Protocols", { value: protocols, hint: "imap, pop3, submission, managesieve, jmap" }],
        ["networks", "Networks", { value: networks, hint: "Such as 192.0.2.0/24" }]],
      run: (values) => ask("PUT", path("users", name, "login"), values),
    }),
    account.second_factor in SECOND_FACTORS && action(context, "second-factor reset", "Reset second factor", {
      isGrave: true,
      verb: "Reset",
      text: `The password alone will be enough to sign in as ${name}. First make sure that the request really comes from them.`,
      run: () => ask("DELETE", path("users", name, "second-factor")),
    }),
    action(context, "user revoke-tokens", "Revoke all tokens", {
      isGrave: true, verb: "Revoke", text: `All tokens and app passwords of ${name} stop working.`, run: () => ask("DELETE", path("users", name, "tokens")),
    })));
}

function appPasswords(context) {
  const place = path("users", context.name, "app-passwords");
  const create = action(context, "app-password create", "Create app password", {
    verb: "Create",
    fields: [["name", "Name", { maxlength: 64, hint: "The device or program that will use it." }]],
    run: (values) => ask("POST", place, values),
    then: ({ password }) => inform("New app password", paragraph("It is shown only once."), copyable("the password", password)).then(() => context.again()),
  });
  const revoke = ({ name }) => action(context, "app-password revoke", "Revoke", {
    isGrave: true, text: `Programs that use “${name}” can no longer log in.`, run: () => ask("DELETE", place + path(name)),
  });
  return section(["App passwords", create], () => pagedList(context, {
    caption: "App passwords",
    key: "password-",
    size: 5,
    whenEmpty: "None. Users can create them on the self-service page.",
    load: (page) => get(place, page),
    columns: [
      ["Name", (one) => one.name, "title"],
      ["Protocols", (one) => one.protocols.join(", ")],
      ["Created", (one) => time(one.created), "time"],
      ["Last used", (one) => time(one.lastUsed, "Never"), "time"],
      ["", revoke, "control"],
    ],
  }));
}

function support(context) {
  const place = path("users", context.name, "support");
  const grant = action(context, "support grant", "Grant access", {
    verb: "Grant",
    text: `The administrator can log in as ${context.name} until the grant expires. Each login is audited.`,
    fields: [["to", "Administrator", { placeholder: "name@example.org" }],
      ["for", "Duration", { options: [["1h", "1 hour"], ["8h", "8 hours"], ["1d", "1 day"]] }], ["reason", "Reason"]],
    run: (values) => ask("POST", place, values),
  });
  const revoke = (one) => action(context, "support revoke", "Revoke", { isGrave: true, run: () => ask("DELETE", place + path(one.to)) });
  return section(["Support access", grant], async () => table("Support grants", [
    ["Administrator", (one) => one.to, "title"],
    ["Reason", (one) => brief(one.reason)],
    ["Expires", (one) => time(one.until), "time"],
    ["", revoke, "control"],
  ], await get(place), "Nobody may log in as this user."));
}

function deputies(context) {
  const place = path("policy", "deputies", context.name);
  const add = action(context, "deputy add", "Add deputy", {
    verb: "Save",
    text: `The deputy sees all folders of ${context.name}, also those that are created later.`,
    fields: [["deputy", "Deputy", { placeholder: "name@example.org" }],
      ["until", "Last day", { type: "date", required: false, hint: "In UTC. Leave it empty for no end." }],
      ["readOnly", "Only read", { type: "checkbox" }], ["sendAs", "May send from this address", { type: "checkbox" }]],
    run: ({ deputy, ...options }) => ask("PUT", query(place + path(deputy), options)),
  });
  const remove = (one) => action(context, "deputy remove", "Remove", { isGrave: true, run: () => ask("DELETE", place + path(one.deputy)) });
  return section(["Deputies", add], async () => table("Deputies", [
    ["Deputy", (one) => one.deputy, "title"],
    ["Access", (one) => one.access],
    ["", remove, "control"],
  ], await get(place), "This user has no deputy."));
}

export const signInTab = (context, account) => Promise.all([
  credentials(context, account), may("app-password list") && appPasswords(context), may("deputy list") && deputies(context),
  may("support list") && support(context)]);
