// Views of what happens to mail: the out-of-office reply, forwarding and deleted messages.

import { checkbox, dateTime, field, form, paragraph, report, request } from "./client.js";
import { button, element, octets } from "./page.js";
import { t, tCount } from "./texts.js";

// Returns the local date of an instant as a date input writes it.
function dayOf(instant, shiftMs = 0) {
  if (!instant) return "";
  const date = new Date(Date.parse(instant) + shiftMs);
  return new Date(date - date.getTimezoneOffset() * 60000).toISOString().slice(0, 10);
}

// Returns the local midnight at the start of DAY, or DAYS later.
function midnight(day, days = 0) {
  if (!day) return null;
  const date = new Date(`${day}T00:00`);
  date.setDate(date.getDate() + days);
  return date.toISOString().replace(/\.\d+Z$/, "Z");
}

export async function outOfOffice() {
  const saved = await request("GET", "out-of-office");
  const [first, last] = [dayOf(saved.from), dayOf(saved.until, -1)];
  return [paragraph(t("Each sender gets this reply at most once a week.")), form([
    checkbox("enabled", t("Send an automatic reply"), saved.enabled),
    field("first", t("First day"), { type: "date", max: "9998-12-31", value: first, hint: t("Leave empty to start now.") }),
    field("last", t("Last day"), { type: "date", max: "9998-12-31", value: last, hint: t("Leave empty to reply until you turn it off.") }),
    field("subject", t("Subject"), { value: saved.subject ?? "" }),
    field("text", t("Message"), {
      rows: 6, value: saved.text ?? "",
      hint: saved.has_html ? t("Your mail program saved a formatted version. Changing this text replaces it.") : undefined,
    }),
  ], t("Save"), async (data) => {
    // A mail program may have set a time of day, which stays unless the date is changed.
    await request("PUT", "out-of-office", {
      enabled: data.has("enabled"),
      from: data.get("first") === first ? saved.from : midnight(data.get("first")),
      until: data.get("last") === last ? saved.until : midnight(data.get("last"), 1),
      subject: data.get("subject"),
      text: data.get("text"),
    });
    report(data.has("enabled") ? t("Saved. The automatic reply is on.") : t("Saved. The automatic reply is off."));
  })];
}

// Accepts addresses separated by lines, commas, semicolons or spaces, also in the form Name <address>.
function addressesIn(text) {
  return text.replace(/(?:"[^"\n]*"|[^\n,;<>@"])*<([^<>]*)>/g, " $1 ").match(/(?:"[^"\n]*"|[^\s,;])+/g) ?? [];
}

export async function forwarding() {
  const saved = await request("GET", "forwarding");
  return [
    paragraph(t("New mail is sent on to these addresses. Leave the list empty to turn forwarding off.")),
    !saved.allows_outside && paragraph(t("On this server you can only add addresses of your own organisation, and those that your administrator has allowed.")),
    form([
      field("targets", t("Forward to"), { rows: 3, value: saved.targets.join("\n"), hint: t("One address per line."), autocapitalize: "none", spellcheck: "false" }),
      checkbox("keep", t("Keep a copy in my mailbox"), saved.keep_copy),
    ], t("Save"), async (data) => {
      const now = await request("PUT", "forwarding", { targets: addressesIn(data.get("targets")), keep_copy: data.has("keep") });
      report(now.targets.length === 0 ? t("Saved. Forwarding is off.")
        : now.keep_copy ? t("Saved. Mail is forwarded, and you keep a copy.") : t("Saved. Mail is forwarded without a copy in your mailbox."));
    }),
  ];
}

function deletedList({ messages, total }, reload) {
  const rows = messages.map((message, index) => element("li", {}, checkbox("message", [
    message.subject || t("(no subject)"),
    element("small", {}, message.from),
    element("small", {}, t("Deleted from {{folder}} on {{date}}, {{size}}", { folder: message.mailbox, date: dateTime(message.deleted), size: octets(message.bytes) })),
  ], false, index)));
  const list = element("ul", { class: "items" }, rows);
  return form([
    total > messages.length ? paragraph(t("These are the {{count}} most recently deleted of {{total}} messages. Search to find others.", { count: messages.length, total })) : null,
    button(t("Select all"), () => list.querySelectorAll("input").forEach((input) => { input.checked = true; })),
    list,
  ], t("Restore selected"), async (data) => {
    const chosen = data.getAll("message").map((index) => ({ id: messages[index].id, mailbox: messages[index].mailbox }));
    if (chosen.length === 0) throw new Error(t("Select at least one message."));
    const { restored } = await request("POST", "deleted/restore", { messages: chosen });
    await reload();
    report(tCount(restored, "Restored {{count}} message.", "Restored {{count}} messages."));
  });
}

export async function deleted(account) {
  if (account.vault_days === 0) {
    return [paragraph(t("This server does not keep deleted mail. Look in your Trash folder, or ask your administrator for a backup."))];
  }
  const results = element("div");
  async function search(text) {
    const found = await request("POST", "deleted/search", { text });
    results.replaceChildren(found.total > 0 ? deletedList(found, () => search(text))
      : paragraph(text ? t("No deleted message matches.") : t("There are no deleted messages.")));
  }
  await search("");
  return [
    paragraph(tCount(account.vault_days, "Deleted messages are kept for one day.", "Deleted messages are kept for {{count}} days."), " ",
      t("A restored message returns to the folder it was deleted from.")),
    form([field("text", t("Sender or subject"), { type: "search" })], t("Search"), (data) => search(data.get("text").trim())),
    results,
  ];
}
