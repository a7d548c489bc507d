// The language of the page, the operator's name and help desk, and the view in which users choose their language.

import { field, form, paragraph, report, request } from "./client.js";
import { link } from "./page.js";
import { t, tNodes, useCatalog } from "./texts.js";

let site = { languages: {} };
let asked;

export const pageTitle = () => site.site_name ?? t("Mail account");

function contact(text) {
  if (/^https?:\/\/\S+$/.test(text)) return link(text, text);
  return /^[^\s@:<>]+@[^\s@:<>]+$/.test(text) ? link(`mailto:${text}`, text) : text;
}

// ACCOUNT is undefined before signing in. If the texts cannot be loaded, the page keeps its language.
export async function chooseLanguage(account) {
  const languages = [account?.own_language, ...navigator.languages, account?.language].filter(Boolean);
  if (asked === languages.join()) return;
  const answer = await request("POST", "texts", { languages }).catch(() => null);
  if (answer === null) return;
  [site, asked] = [answer, languages.join()];
  useCatalog(site.language, site.texts);
  document.getElementById("brand").textContent = pageTitle();
  document.getElementById("sign-out").textContent = t("Sign out");
  document.getElementById("sections").ariaLabel = t("Sections");
  document.getElementById("help").replaceChildren(
    ...(site.help_desk ? tNodes("If you need help, contact {{contact}}.", { contact: contact(site.help_desk) }) : []));
}

export function language(account, show) {
  const names = { ...site.languages };
  if (account.own_language) names[account.own_language] ??= account.own_language;
  return [paragraph(t("This page, bounces and notices use this language.")), form([
    field("language", t("Language"), { value: account.own_language, options: [["", t("Automatic")], ...Object.entries(names)] }),
  ], t("Save"), async (data) => {
    await request("PUT", "language", { language: data.get("language") });
    await show();
    report(t("Saved."));
  })];
}
