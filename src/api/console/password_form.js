// The forms with which both the console and the self-service page sign in.

import { element, field } from "./page.js";
import { ssoButton } from "./sso.js";
import { t, tError } from "./texts.js";

// ACTION gets the FormData and the form. Its error appears above the button, and the input stays.
export function cardForm(children, verb, action) {
  const error = element("p", { class: "error", role: "alert" });
  const made = element("form", { class: "card", method: "post" }, children, error, element("button", { type: "submit" }, verb));
  made.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (made.ariaBusy) return;
    made.ariaBusy = "true";
    error.replaceChildren();
    try {
      await action(new FormData(made), made);
    } catch (failure) {
      error.textContent = failure.message;
    }
    made.ariaBusy = null;
  });
  return made;
}

// Texts that start with an address keep its spelling.
export function sentence(error) {
  const text = tError(error);
  return `${/^\S*@/.test(text) ? text : text[0].toUpperCase() + text.slice(1)}.`;
}

// Returns an element that gets the button for single sign-on, if the server offers that.
export function ssoSlot(base) {
  const slot = element("div");
  ssoButton(base).then((made) => made && slot.append(made));
  return slot;
}

// Posts the credentials to URL, and asks for a code if the server wants one. SIGNED_IN gets the server's answer.
export function passwordForm(url, signedIn) {
  const plain = { autocapitalize: "none", spellcheck: "false" };
  const code = field("code", t("Code"), { ...plain, autocomplete: "one-time-code", hint: t("From your authenticator app, or a recovery code.") });
  code.hidden = true;
  return cardForm([
    field("user", t("Email address"), { ...plain, required: true, autocomplete: "username", inputmode: "email" }),
    field("password", t("Password"), { required: true, type: "password", autocomplete: "current-password" }),
    code,
  ], t("Sign in"), async (data, made) => {
    const body = JSON.stringify({ user: data.get("user").trim(), password: data.get("password"), code: data.get("code").trim() });
    const response = await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" }, body, credentials: "omit" }).catch(() => {
      throw new Error(t("The server cannot be reached. Check your connection and try again."));
    });
    const answer = await response.json().catch(() => ({}));
    if (answer.token) return signedIn(answer);
    const isFirstRequest = answer.secondFactor && code.hidden;
    if (answer.secondFactor) {
      code.hidden = false;
      made.elements.code.value = "";
      made.elements.code.focus();
    }
    if (!isFirstRequest) throw new Error(sentence(answer.error || answer.detail || `the server answered with status ${response.status}`));
  });
}
