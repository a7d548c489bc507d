// A user's out-of-office reply.

import { action } from "./actions.js";
import { failure } from "./list.js";
import { badge, brief, card, facts, time } from "./page.js";
import { ask, get, path } from "./server.js";

// Converts an RFC 3339 date to the value of a datetime-local field.
function localTime(date) {
  if (!date) return "";
  const instant = new Date(date);
  return new Date(instant.getTime() - instant.getTimezoneOffset() * 60000).toISOString().slice(0, 16);
}

// Returns the members that the form changes. The others keep their stored values.
function changes(stored, values) {
  const changed = { enabled: Boolean(values.enabled) };
  for (const key of ["fromDate", "toDate"]) {
    if (values[key] !== localTime(stored[key])) changed[key] = values[key] ? new Date(values[key]).toISOString() : null;
  }
  if (values.subject !== (stored.subject ?? "").trim()) changed.subject = values.subject || null;
  const lines = (text) => (text ?? "").replace(/\r\n?/g, "\n");
  if (lines(values.textBody) !== lines(stored.textBody)) Object.assign(changed, { textBody: values.textBody || null, htmlBody: null });
  return changed;
}

function show(context, stored) {
  const moment = (key, label) => [key, label, { type: "datetime-local", required: false, value: localTime(stored[key]) }];
  const change = action(context, "vacation set", "Change reply", {
    verb: "Save",
    fields: [
      ["enabled", "Send an automatic reply", { type: "checkbox", checked: stored.enabled }],
      moment("fromDate", "From (optional)"), moment("toDate", "Until (optional)"),
      ["subject", "Subject", { required: false, value: stored.subject }],
      ["textBody", "Text", { rows: 4, value: stored.textBody, hint: stored.htmlBody && "This reply has an HTML version. Changing the text removes it." }],
    ],
    run: (values) => ask("POST", path("vacation", context.name), changes(stored, values)),
  });
  return card(["Out of office", change], facts([
    ["Reply", stored.enabled ? badge("On", "good") : badge("Off")],
    ["From", time(stored.fromDate)], ["Until", time(stored.toDate)], ["Subject", brief(stored.subject)], ["Text", brief(stored.textBody, 300)],
  ]));
}

export const vacation = (context) => get(path("vacation", context.name))
  .then((stored) => show(context, stored), (problem) => card("Out of office", failure("Not available", problem)));
