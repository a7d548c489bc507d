// Sign-in through the identity provider, for the console and the self-service page. BASE precedes "session" in a URL.
// The flow's secret stays in this tab, so a link from someone else's sign-in cannot finish here.

import { element } from "./page.js";
import { t, tError } from "./texts.js";

const FLOW = `posthouse-sso ${location.pathname}`;
let problem = ""; // of the last attempt; the next button shows it

async function call(base, method, path, body) {
  const response = await fetch(`${base}session/sso${path}`, {
    method, headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), credentials: "omit",
  }).catch(() => {
    throw new Error(t("The server cannot be reached. Check your connection and try again."));
  });
  const answer = await response.json().catch(() => null);
  if (response.ok && answer !== null) return answer;
  const text = tError(answer?.error ?? answer?.detail ?? `the server answered with status ${response.status}`);
  throw new Error(`${text[0].toUpperCase()}${text.slice(1)}.`);
}

// Resolves to the button with its error text, or to null if this page has no single sign-on.
export async function ssoButton(base) {
  if (!(await call(base, "GET", "").catch(() => null))?.enabled) return null;
  const error = element("p", { class: "error", role: problem ? "alert" : null }, problem);
  problem = "";
  async function start() {
    try {
      const { url, flow } = await call(base, "POST", "/start", {});
      sessionStorage.setItem(FLOW, JSON.stringify({ flow, place: location.hash }));
      location.assign(url);
    } catch (failure) {
      error.setAttribute("role", "alert");
      error.textContent = failure.message;
    }
  }
  return element("div", { class: "card" }, element("button", { type: "button", onclick: start }, t("Use single sign-on")), error);
}

// Resolves to a session token if the provider has just sent the browser back and the server accepts that, and otherwise to null.
export async function finishSso(base) {
  const query = new URLSearchParams(location.search);
  if (!query.has("state")) return null;
  const begun = JSON.parse(sessionStorage.getItem(FLOW));
  sessionStorage.removeItem(FLOW);
  history.replaceState(null, "", location.pathname + (begun?.place ?? ""));
  if (begun === null) {
    problem = t("This sign-in did not begin in this tab, or at this address. Try again.");
  } else if (!query.has("code")) {
    problem = t("The identity provider did not sign you in ({{reason}}).", { reason: (query.get("error") ?? t("no reason given")).slice(0, 60) });
  } else {
    try {
      return (await call(base, "POST", "", { flow: begun.flow, state: query.get("state"), code: query.get("code") })).token;
    } catch (failure) {
      problem = failure.message;
    }
  }
  return null;
}
