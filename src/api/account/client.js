// Requests and forms. The session token is kept per tab and sent in a header, so no other site can make a request with it.

import { element } from "./page.js";

export { card, checkbox, dateTime, field, paragraph } from "./page.js";

const TOKEN = "posthouse-account";
const STATUS_MS = 8000;
let statusTimer;

export const session = {
  get: () => sessionStorage.getItem(TOKEN),
  set: (token) => sessionStorage.setItem(TOKEN, token),
  end(reason) {
    sessionStorage.removeItem(TOKEN);
    dispatchEvent(new CustomEvent("signedout", { detail: reason }));
  },
};

export function report(text) {
  const status = document.getElementById("status");
  status.textContent = text;
  clearTimeout(statusTimer);
  statusTimer = setTimeout(() => status.replaceChildren(), STATUS_MS);
}

export async function request(method, path, body) {
  const token = session.get();
  const headers = { "Content-Type": "application/json", ...(token ? { Authorization: `Bearer ${token}` } : {}) };
  const response = await fetch(`api/${path}`, { method, headers, body: JSON.stringify(body), credentials: "omit" }).catch(() => {
    throw new Error("The server cannot be reached. Check your connection and try again.");
  });
  const answer = await response.json().catch(() => null);
  if (response.ok && answer !== null) return answer;
  const text = answer?.error ?? `the server answered with status ${response.status}; try again later`;
  // Texts that start with an address keep its spelling.
  const sentence = `${/^\S*@/.test(text) ? text : text[0].toUpperCase() + text.slice(1)}.`;
  if (response.status === 401 && token === session.get()) session.end(sentence);
  throw new Error(sentence);
}

// ACTION gets the FormData. Its error appears above the button, and the input stays.
export function form(children, verb, action) {
  const error = element("p", { class: "error", role: "alert" });
  const made = element("form", { class: "card", method: "post" }, children, error, element("button", { type: "submit" }, verb));
  made.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (made.ariaBusy) return;
    made.ariaBusy = "true";
    error.replaceChildren();
    report("");
    try {
      await action(new FormData(made), made);
    } catch (failure) {
      error.textContent = failure.message;
    }
    made.ariaBusy = null;
  });
  return made;
}
