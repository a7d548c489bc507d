// Views of unwanted mail: the Junk folder, and blocked and allowed senders.

import { card, dateTime, field, form, paragraph, report, request } from "./client.js";
import { button, element } from "./page.js";
import { t } from "./texts.js";

// A list that LOAD fills. `change` runs an action, reloads the list and reports the action's text or error. The focus stays at the same row.
async function liveList(load) {
  const node = element("div", { tabindex: "-1", class: "live" });
  let isBusy = false;
  const reload = async () => node.replaceChildren(...(await load(change)).filter(Boolean));
  async function change(action) {
    if (isBusy) return;
    isBusy = true;
    const rows = () => [...node.querySelectorAll("li")];
    const at = rows().findIndex((row) => row.contains(document.activeElement));
    const outcome = await action().catch((failure) => failure.message);
    await reload().catch(() => {}); // The outcome matters more.
    ((rows()[at] ?? rows().at(-1))?.querySelector("button") ?? node).focus({ preventScroll: true });
    report(outcome);
    isBusy = false;
  }
  await reload();
  return { node, reload };
}

function named(control, label) {
  control.ariaLabel = label;
  return control;
}

function junkRow({ id, subject, name, address, date }, change) {
  const title = subject || t("(no subject)");
  async function move(allows) {
    await request("POST", "junk/move", { id });
    if (!allows) return t("Moved to your inbox.");
    return request("POST", "senders", { pattern: address, block: false }).then(
      () => t("Moved to your inbox. {{address}} is now allowed.", { address }),
      (failure) => `${t("Moved to your inbox, but the sender was not allowed.")} ${failure.message}`);
  }
  return element("li", {},
    element("div", {}, element("bdi", {}, title),
      name ? element("small", {}, element("bdi", {}, name)) : null, element("small", {}, address || t("No valid sender address")),
      element("small", {}, dateTime(date))),
    element("div", { class: "actions" },
      named(button(t("Move to inbox"), () => change(() => move(false))), t("Move to inbox: {{subject}}", { subject: title })),
      address ? named(button(t("Move and allow"), () => change(() => move(true))), t("Move and allow {{address}}: {{subject}}", { address, subject: title })) : null));
}

export async function junk() {
  const list = await liveList(async (change) => {
    const { messages, has_more: hasMore } = await request("GET", "junk");
    if (messages.length === 0) return [paragraph(t("Your Junk folder is empty."))];
    return [
      card(t("Newest messages"), element("ul", { class: "items junk" }, messages.map((message) => junkRow(message, change)))),
      hasMore && paragraph(t("Older messages are in the Junk folder of your mail program.")),
    ];
  });
  return [paragraph(t("If a message here is not junk, move it to your inbox. You can also allow its sender for the future. Names and addresses can be forged, so take care with mail that you did not expect.")), list.node];
}

function ruleCard(title, rules, change) {
  const row = ({ pattern, author }) => element("li", {}, element("div", {}, pattern), author !== "user" ? t("Set by an administrator") : named(button(t("Remove"), () => change(async () => {
    await request("POST", "senders/remove", { pattern });
    return t("Removed {{sender}}.", { sender: pattern });
  })), t("Remove {{sender}}", { sender: pattern })));
  return card(title, rules.length === 0 ? paragraph(t("None.")) : element("ul", { class: "items" }, rules.map(row)));
}

function choice(value, label, checked) {
  return element("label", { class: "check" }, element("input", { type: "radio", name: "action", value, checked }), element("span", {}, label));
}

export async function senders() {
  const list = await liveList(async (change) => {
    const { rules } = await request("GET", "senders");
    return [
      ruleCard(t("Blocked"), rules.filter(({ action }) => action === "block"), change),
      ruleCard(t("Allowed"), rules.filter(({ action }) => action !== "block"), change),
    ];
  });
  return [
    paragraph(t("Mail from a blocked sender is refused."), " ",
      t("Mail from an allowed sender stays out of Junk, if the server can verify that it really comes from them."), " ",
      t("What your administrator blocks or the server refuses stays refused.")),
    form([
      field("pattern", t("Address or domain"), {
        required: true, autocomplete: "off", inputmode: "email", autocapitalize: "none", spellcheck: "false",
        hint: t("For example: news@example.com, or example.com for all its addresses and subdomains."),
      }),
      element("fieldset", {}, element("legend", {}, t("Mail from this sender")), choice("block", t("Block it"), true), choice("allow", t("Allow it"), false)),
    ], t("Add"), async (data, made) => {
      const block = data.get("action") === "block";
      const typed = data.get("pattern").trim();
      const { pattern } = await request("POST", "senders", { pattern: typed.match(/<([^<>]*)>$/)?.[1] ?? typed, block });
      made.elements.pattern.value = "";
      await list.reload();
      report(block ? t("Blocked {{sender}}.", { sender: pattern }) : t("Allowed {{sender}}.", { sender: pattern }));
    }),
    list.node,
  ];
}
