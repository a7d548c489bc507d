// The self-service page: signing in, and showing the view that the URL's fragment names.

import { paragraph, report, request, session } from "./client.js";
import { button, element } from "./page.js";
import { appPasswords, invitation, mailProgram, overview, password } from "./access.js";
import { junk, senders } from "./junk.js";
import { logins } from "./logins.js";
import { deleted, forwarding, outOfOffice } from "./mail.js";
import { passwordForm, ssoSlot } from "./password_form.js";
import { secondFactorSection } from "./second_factor.js";
import { finishSso } from "./sso.js";

const secondFactor = async () => [await secondFactorSection({
  request: (method, suffix, body) => request(method, `second-factor${suffix}`, body), setToken: session.set,
})];

const VIEWS = [
  ["#/", "Overview", overview],
  ["#/password", "Password", password],
  ["#/second-factor", "Second factor", secondFactor],
  ["#/app-passwords", "App passwords", appPasswords],
  ["#/logins", "Recent logins", logins],
  ["#/out-of-office", "Out of office", outOfOffice],
  ["#/forwarding", "Forwarding", forwarding],
  ["#/junk", "Junk", junk],
  ["#/senders", "Senders", senders],
  ["#/deleted", "Deleted mail", deleted],
  ["#/mail-program", "Mail program", mailProgram],
];

const INVITATION = "#/invitation/";

const main = document.getElementById("view");
const sections = document.getElementById("sections");
const signOut = document.getElementById("sign-out");
const user = document.getElementById("user");
let latest = 0; // A response for an earlier view or session is dropped.

function display(title, children) {
  document.title = `${title} - Mail account`;
  main.replaceChildren(element("h1", {}, title), ...children.filter(Boolean));
}

function showSignIn(reason) {
  latest++;
  document.querySelector("dialog")?.close();
  sections.hidden = signOut.hidden = true;
  user.replaceChildren();
  display("Sign in", [reason && paragraph(reason), ssoSlot("api/"), passwordForm("api/session", ({ token }) => {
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
    session.end("Your password is set. Sign in with it.");
  };
  let children;
  try {
    children = await invitation(decodeURIComponent(location.hash.slice(INVITATION.length)), done);
  } catch (failure) {
    const text = failure instanceof URIError ? "This link is incomplete. Copy all of it." : failure.message;
    children = [element("p", { class: "error", role: "alert" }, text), element("a", { href: "#/" }, "Sign in")];
  }
  if (turn !== latest) return;
  display("Set your password", children);
  main.querySelector("input[type=password]")?.focus();
}

async function show() {
  if (location.hash.startsWith(INVITATION)) return showInvitation();
  if (!session.get()) return showSignIn();
  const turn = ++latest;
  const [hash, title, view] = VIEWS.find((entry) => entry[0] === location.hash) ?? VIEWS[0];
  for (const link of sections.children) link.ariaCurrent = link.hash === hash ? "page" : null;
  sections.hidden = signOut.hidden = false;
  sections.querySelector("[aria-current]").scrollIntoView({ block: "nearest", inline: "center" });
  display(title, [paragraph("Loading…")]);
  let children;
  try {
    const account = await request("GET", "account");
    if (turn !== latest) return;
    user.textContent = account.name ? `${account.name} (${account.user})` : account.user;
    children = await view(account, show);
  } catch (failure) {
    children = [element("p", { class: "error", role: "alert" }, failure.message), button("Try again", show)];
  }
  if (turn !== latest) return;
  display(title, children);
  main.focus({ preventScroll: true });
}

sections.append(...VIEWS.map(([href, title]) => element("a", { href }, title)));
signOut.addEventListener("click", () => request("DELETE", "session").then(
  () => session.end("You are signed out."),
  () => session.end("You are signed out in this browser.")));
addEventListener("signedout", (event) => showSignIn(event.detail));
addEventListener("hashchange", () => {
  report("");
  show();
});
finishSso("api/").then((token) => {
  if (token) session.set(token);
  show();
});
