// The named administrators and their roles.

import { action } from "./actions.js";
import { local, pagedList } from "./list.js";
import { actions, badge, facts, card, heading, link } from "./page.js";
import { ask, get, path } from "./server.js";

const ROLES = [
  ["auditor", "Auditor", "Reads settings, the queue and the logs, but no messages."],
  ["helpdesk", "Help desk", "Also resets passwords, unlocks and suspends users, and restores deleted mail."],
  ["compliance", "Compliance", "Reads like an auditor, searches and exports mail, and manages holds and retention."],
  ["administrator", "Administrator", "Does everything. With all domains, also names administrators."],
];
const FACTORS = { none: ["None", "warning"], totp: ["App", "good"], oidc: ["Single sign-on", "good"] };

function roleFields({ role = "auditor", domains = "all" } = {}) {
  return [
    ["role", "Role", { options: ROLES, value: role }],
    ["domain", "Domains", { required: false, value: domains === "all" ? "" : domains, hint: "Separated by commas. Leave it empty for all domains." }],
  ];
}

const save = (user, { role, domain }) => ask("PUT", path("administrators", user), domain === "" ? { role } : { role, domain });

function rowActions(context, one) {
  const { user } = one;
  return actions(
    action(context, "admin add", "Change", { title: `Change the role of ${user}`, verb: "Save", fields: roleFields(one), run: (values) => save(user, values) }),
    one.second_factor !== "none" && action(context, "second-factor reset", "Reset factor", {
      title: "Reset the second factor", verb: "Reset",
      text: `The password of ${user} alone will work again. Make sure that the request comes from them.`,
      run: () => ask("DELETE", path("users", user, "second-factor")),
    }),
    action(context, "admin remove", "Remove", {
      title: "Remove the role", text: `${user} can no longer use the console. Their mail account stays.`, isGrave: true,
      run: () => ask("DELETE", path("administrators", user)),
    }));
}

export async function administrators(context) {
  return [
    heading("Administrators", action(context, "admin add", "Add administrator", {
      fields: [["user", "Address of an existing user"], ...roleFields()], verb: "Add", isPrimary: true, run: (values) => save(values.user, values),
    })),
    await pagedList(context, {
      caption: "Administrators",
      whenEmpty: "There are none. To name the first, run: posthouse admin add USER --role administrator",
      load: local(await get("/administrators")),
      columns: [
        ["User", (one) => link(`#${path("users", one.user)}`, one.user), "title"],
        ["Role", (one) => ROLES.find(([name]) => name === one.role)[1], "word"],
        ["Domains", (one) => (one.domains === "all" ? "All" : one.domains.replaceAll(",", ", "))],
        ["Second factor", (one) => badge(...FACTORS[one.second_factor])],
        ["", (one) => rowActions(context, one), "control"],
      ],
    }),
    card("Roles", facts(ROLES.map(([, title, text]) => [title, text]))),
  ];
}
