// Requests and forms. The session token is kept per tab and sent in a header, so no other site can make a request with it.

import { cardForm, sentence } from "./password_form.js";
import { t } from "./texts.js";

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
    throw new Error(t("The server cannot be reached. Check your connection and try again."));
  });
  const answer = await response.json().catch(() => null);
  if (response.ok && answer !== null) return answer;
  const text = sentence(answer?.error ?? `the server answered with status ${response.status}; try again later`);
  if (response.status === 401 && token === session.get()) session.end(text);
  throw new Error(text);
}

export const form = (children, verb, action) => cardForm(children, verb, (data, made) => {
  report("");
  return action(data, made);
});
