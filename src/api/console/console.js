// Showing the page that the address names, signing in and out, and reporting the outcome of changes.

import { locate, menu } from "./navigation.js";
import { button, element, note, present } from "./page.js";
import { token } from "./server.js";
import { session } from "./session.js";
import { resumeSignIn, signInPage, signOut } from "./sign_in.js";

const STATUS_MS = 8000;
const view = document.getElementById("view");
const status = document.getElementById("status");
const sections = document.getElementById("sections");
const menuButton = document.getElementById("menu");
const caller = document.getElementById("caller");
const leave = document.getElementById("leave");
let visits = 0; // counts navigations
let renders = 0; // also counts the refreshes after a change
let statusTimer;

function go(address) {
  if (location.hash === address) navigate();
  else location.hash = address;
}

// A failure or a warning stays until the next action.
function report(text, isFailure = false, stays = isFailure) {
  status.textContent = text;
  status.className = isFailure && text ? "error" : "";
  clearTimeout(statusTimer);
  if (!stays) statusTimer = setTimeout(() => status.replaceChildren(), STATUS_MS);
}

// Ends the current page: its late responses are dropped, and its open questions are canceled.
function endVisit() {
  visits++;
  renders++;
  menuButton.ariaExpanded = "false";
  for (const dialog of document.querySelectorAll("dialog")) dialog.close("");
}

function display(content) {
  view.replaceChildren(...present(content));
  const heading = view.querySelector("h1");
  document.title = heading ? `${heading.textContent} · Posthouse` : "Posthouse";
}

function showFrame(currentKey) {
  const { actor, role } = session.get() ?? {};
  sections.hidden = menuButton.hidden = leave.hidden = !token.get();
  sections.replaceChildren(...(session.get() ? menu(currentKey) : []));
  caller.textContent = [actor, role].filter(Boolean).join(" · ");
}

function signIn(reason = "") {
  endVisit();
  token.forget();
  session.forget();
  report(reason, true);
  showFrame();
  display(signInPage(navigate));
  view.querySelector("input").focus();
}

// Refreshes the page. The focus returns to the button in the same place, if that still has the same text.
async function refresh() {
  const buttons = () => [...view.querySelectorAll("button")];
  const focused = document.activeElement;
  const place = buttons().indexOf(focused);
  if (!await render()) return;
  (buttons()[place]?.textContent === focused.textContent ? buttons()[place] : view).focus({ preventScroll: true });
}

// Returns the `again` of the current page. It awaits a change, refreshes the page, and resolves to whether the change
// succeeded with the page still open. A failure is reported even after the page was left, under that page's title.
function changeHandler() {
  const visit = visits;
  return async (change, refreshes = true) => {
    const title = view.querySelector("h1")?.textContent;
    report("");
    let failure = null;
    const result = await Promise.resolve(change).catch((problem) => { failure = problem; });
    if (visit !== visits) {
      if (failure && token.get()) report(`${title}: ${failure.message}`, true);
    } else if (failure?.status === 401) {
      signIn(failure.message);
    } else if (failure) {
      report(failure.message, true);
    } else {
      if (refreshes) await refresh();
      if (visit === visits) report(result?.warning ? `Done. Note: ${result.warning}` : "Done.", false, Boolean(result?.warning));
    }
    return visit === visits && !failure;
  };
}

// Loads the page that the address names. Resolves to whether it was displayed.
async function render() {
  const number = ++renders;
  const stopped = () => number !== renders;
  let content;
  try {
    await session.load();
    if (stopped()) return false;
    const { key, view: make, name = "", tab } = locate(location.hash);
    showFrame(key);
    content = await make({ again: changeHandler(), go, name: decodeURIComponent(name), tab, stopped, signIn });
  } catch (problem) {
    if (problem.status === 401 && !stopped()) signIn(problem.message);
    if (!session.get()) showFrame();
    content = [element("h1", {}, "Cannot show this page"), element("p", { class: "error", role: "alert" }, problem.message),
      button("Try again", navigate)];
  }
  if (stopped()) return false;
  display(content);
  return true;
}

async function navigate() {
  if (!token.get()) {
    signIn();
    return;
  }
  const wasOnTab = document.activeElement.matches(".tabs a");
  endVisit();
  report("");
  display([element("br"), note("Loading…")]);
  if (await render()) (wasOnTab && view.querySelector(".tabs [aria-current]") || view).focus({ preventScroll: true });
}

addEventListener("hashchange", navigate);
leave.addEventListener("click", () => signOut().then(() => signIn()));
menuButton.addEventListener("click", () => {
  menuButton.ariaExpanded = String(menuButton.ariaExpanded !== "true");
  if (menuButton.ariaExpanded === "true") sections.querySelector("[aria-current], a")?.focus();
});
sections.addEventListener("click", (event) => event.target.hash === location.hash && navigate());
sections.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  menuButton.ariaExpanded = "false";
  menuButton.focus();
});
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault(); // the fragment is the route
  view.focus();
});
resumeSignIn().then(navigate);
