// Which view the address names, signing in and out, and what went wrong.

import { element, form } from "./page.js";
import { queue } from "./queue.js";
import { token } from "./server.js";
import * as views from "./views.js";

const view = document.getElementById("view");
const news = document.getElementById("news");
const parts = document.getElementById("parts");
const leave = document.getElementById("leave");
let shown = 0; // counts the views, so that an old one's looks end

const ROUTES = [
  [/^#?\/?$/, views.overview],
  [/^#\/domains$/, views.domains],
  [/^#\/domains\/(.+)$/, views.domain],
  [/^#\/users\/(.+)$/, views.user],
  [/^#\/history\/(.+)$/, views.history],
  [/^#\/connections$/, views.connections],
  [/^#\/queue(?:\/(.*))?$/, queue],
  [/^#\/tasks$/, views.tasks],
  [/^#\/store$/, views.store],
];

const go = (address) => { location.hash = address; };

function signIn(reason = "") {
  news.textContent = reason;
  parts.hidden = leave.hidden = true;
  view.replaceChildren(element("h1", {}, "Sign in"),
    element("p", {}, "Enter an admin API token. To create one, run: ", element("code", {}, "posthouse token create console --scope all --days 30")),
    form([["token", "Token", { type: "password", autocomplete: "current-password" }]], "Sign in", ({ token: given }) => {
      token.set(given.trim());
      show();
    }));
}

function fail(problem) {
  if (problem.status === 401) {
    token.forget();
    signIn(problem.message);
  } else {
    news.textContent = problem.message;
  }
}

async function show(keepsFocus = false) {
  if (!token.get()) {
    signIn();
    return;
  }
  const number = ++shown;
  const stopped = () => number !== shown || !token.get();
  const again = async (change, shows = true) => {
    try {
      await change;
      news.textContent = "Done.";
      if (shows) await show(true);
    } catch (problem) {
      fail(problem);
    }
  };
  const [pattern, make] = ROUTES.find(([one]) => one.test(location.hash)) ?? ROUTES[0];
  const name = decodeURIComponent(pattern.exec(location.hash)?.[1] ?? "");
  try {
    const content = await make({ again, go, name, stopped });
    if (stopped()) return;
    parts.hidden = leave.hidden = false;
    view.replaceChildren(...content.filter((one) => one !== null));
    document.title = `${view.querySelector("h1").textContent} · Posthouse`;
    for (const part of parts.children) {
      const isHere = part.hash === "#/" ? make === views.overview : location.hash.startsWith(part.hash);
      if (isHere) part.setAttribute("aria-current", "page");
      else part.removeAttribute("aria-current");
    }
    if (!keepsFocus) view.focus();
  } catch (problem) {
    fail(problem);
  }
}

addEventListener("hashchange", () => {
  news.textContent = "";
  show();
});
leave.addEventListener("click", () => {
  token.forget();
  signIn();
});
show();
