// The self-service page: signing in, and showing the view that the URL's fragment names.

import { paragraph, report, request, session } from "./client.js";
import { button, element } from "./page.js";
import { appPasswords, invitation, mailProgram, overview, password } from "./access.js";
import { junk, senders } from "./junk.js";
import { chooseLanguage, language, pageTitle } from "./language.js";
import { logins } from "./logins.js";
import { deleted, forwarding, outOfOffice } from "./mail.js";
import { passwordForm, ssoSlot } from "./password_form.js";
import { secondFactorSection } from "./second_factor.js";
import { finishSso } from "./sso.js";
import { t } from "./texts.js";

const secondFactor = async () => [await secondFactorSection({
  request: (method, suffix, body) => request(method, `second-factor${suffix}`, body), setToken: session.set,
})];

const views = () => [
  ["#/", t("Overview"), overview],
  ["#/password", t("Password"), password],
  ["#/second-factor", t("Second factor"), secondFactor],
  ["#/app-passwords", t("App passwords"), appPasswords],
  ["#/logins", t("Recent logins"), logins],
  ["#/out-of-office", t("Out of office"), outOfOffice],
  ["#/forwarding", t("Forwarding"), forwarding],
  ["#/junk", t("Junk"), junk],
  ["#/senders", t("Senders"), senders],
  ["#/deleted", t("Deleted mail"), deleted],
  ["#/mail-program", t("Mail program"), mailProgram],
  ["#/language", t("Language"), language],
];

const INVITATION = "#/invitation/";

const main = document.getElementById("view");
const sections = document.getElementById("sections");
const signOut = document.getElementById("sign-out");
const user = document.getElementById("user");
let latest = 0; // A response for an earlier view or session is dropped.

function display(title, children) {
  document.title = `${title} - ${pageTitle()}`;
  main.replaceChildren(element("h1", {}, title), ...children.filter(Boolean));
}

function showSignIn(reason) {
  latest++;
  document.querySelector("dialog")?.close();
  sections.hidden = signOut.hidden = true;
  user.replaceChildren();
  display(t("Sign in"), [reason && paragraph(reason), ssoSlot("api/"), passwordForm("api/session", ({ token }) => {
    session.set(token);
    return show();
  })]);
  main.querySelector("input").focus();
}

async function showInvitation() {
  const turn = ++latest;
  sections.hidden = signOut.hidden = true;
  user.replaceChildren();
  const done = () => {
    history.replaceState(null, "", "#/");
    session.end(t("Your password is set. Sign in with it."));
  };
  let children;
  try {
    children = await invitation(decodeURIComponent(location.hash.slice(INVITATION.length)), done);
  } catch (failure) {
    const text = failure instanceof URIError ? t("This link is incomplete. Copy all of it.") : failure.message;
    children = [element("p", { class: "error", role: "alert" }, text), element("a", { href: "#/" }, t("Sign in"))];
  }
  if (turn !== latest) return;
  display(t("Set your password"), children);
  main.querySelector("input[type=password]")?.focus();
}

// Returns the title and the view of the current section.
function showSections() {
  const all = views();
  const [hash, ...current] = all.find((entry) => entry[0] === location.hash) ?? all[0];
  if (sections.children.length === 0) sections.append(...all.map(([href]) => element("a", { href })));
  for (const [index, link] of [...sections.children].entries()) {
    link.textContent = all[index][1];
    link.ariaCurrent = link.hash === hash ? "page" : null;
  }
  sections.hidden = signOut.hidden = false;
  sections.querySelector("[aria-current]").scrollIntoView({ block: "nearest", inline: "center" });
  return current;
}

async function show() {
  if (location.hash.startsWith(INVITATION)) return showInvitation();
  if (!session.get()) return showSignIn();
  const turn = ++latest;
  let [title, view] = showSections();
  display(title, [paragraph(t("Loading…"))]);
  let children;
  try {
    const account = await request("GET", "account");
    await chooseLanguage(account);
    if (turn !== latest) return;
    [title, view] = showSections();
    user.textContent = account.name ? `${account.name} (${account.user})` : account.user;
    children = await view(account, show);
  } catch (failure) {
    children = [element("p", { class: "error", role: "alert" }, failure.message), button(t("Try again"), show)];
  }
  if (turn !== latest) return;
  display(title, children);
  main.focus({ preventScroll: true });
}

signOut.addEventListener("click", () => request("DELETE", "session").then(
  () => session.end(t("You are signed out.")),
  () => session.end(t("You are signed out in this browser."))));
addEventListener("signedout", (event) => showSignIn(event.detail));
addEventListener("hashchange", () => {
  report("");
  show();
});
chooseLanguage().then(() => finishSso("api/")).then((token) => {
  if (token) session.set(token);
  show();
});
