// Suspending a user, and the procedures for a leaver and for a stolen account.

import { action, inform } from "./actions.js";
import { inventory } from "./inventory.js";
import { card, detail, element, note, notice, paragraph } from "./page.js";
import { ask, path, query } from "./server.js";

// Shows what a procedure removes. INTRO stands above the list.
function outcome(result, intro) {
  const removed = inventory(result, ["notice", "warning"]);
  return [result.warning && notice("warning", result.warning), removed ? [element("h3", {}, intro), removed] : note("The user has no tokens, app passwords, forwards or grants.")];
}

function procedure(context, operation, label, { route, effect, afterwards, ...options }) {
  const send = (values, dryRun) => ask("POST", query(path("users", context.name, route), { ...values, dryRun }));
  return action(context, operation, label, {
    ...options,
    isGrave: true,
    preview: async (values) => [paragraph("Nothing has changed yet. ", effect(values)), outcome(await send(values, true), "This will be removed or stopped")],
    run: (values) => send(values, false),
    then: (result) => inform("Done", paragraph(afterwards), outcome(result, "Removed or stopped")).then(() => context.again()),
  });
}

export function departure(context, account) {
  const { name } = context;
  const suspended = path("users", name, "suspended");
  const choices = [
    account.suspended ? ["Let them log in again", "Held mail stays in the queue until you release it.",
      action(context, "user resume", "Resume user", { run: () => ask("DELETE", suspended) })]
      : ["Block logins for a while", "Their mail still arrives.", action(context, "user suspend", "Suspend user", {
        isGrave: true, verb: "Suspend", text: `The logins and sessions of ${name} stop. Their mail still arrives.`, run: () => ask("PUT", suspended),
      })],
    ["The account was stolen", "Ends all access, holds queued mail, and stops forwarding and automatic replies.", procedure(context, "user lockdown", "Lock down", {
      route: "lockdown",
      title: `Lock down ${name}`,
      effect: () => "The user will be suspended, and their sessions end.",
      afterwards: "Set a new password, and check the queue, before you resume the user. The command posthouse user review releases what the lockdown holds. End their sessions at the OpenID Connect provider, if you have one.",
    })],
    ["The person is leaving", "Keeps their mail, ends all access, and forwards or refuses new mail.", procedure(context, "user leave", "Close account", {
      route: "leave",
      title: `Close the account of ${name}`,
      fields: [["forward", "Forward new mail to", { required: false, hint: "Leave empty to refuse new mail." }]],
      effect: ({ forward }) => `The user will be suspended and keep their mail. New mail ${forward ? `will go to ${forward}` : "will be refused"}.`,
      afterwards: "The account is closed, and its mail is kept.",
    })],
    ["Delete everything", "The mail can only be restored from a backup.", action(context, "user remove", "Remove user", {
      isGrave: true,
      verb: "Remove",
      text: `Remove ${name}, all their mail, and the aliases that lead to them? They can only be restored from a backup.`,
      run: () => ask("DELETE", path("users", name)),
      then: () => context.go("#/users"),
    })],
  ].filter(([, , control]) => control);
  return choices.length > 0 && card("End access", element("ul", { class: "items" },
    choices.map(([title, text, control]) => element("li", {}, element("div", {}, title, detail(text)), control))));
}
