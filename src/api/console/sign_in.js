// Signing in to the console: as a named administrator, or with an API token.

import { card, code, element, form, notice, paragraph } from "./page.js";
import { passwordForm, sentence, ssoSlot } from "./password_form.js";
import { secondFactorSection } from "./second_factor.js";
import { ask, token } from "./server.js";
import { session } from "./session.js";
import { finishSso } from "./sso.js";

// Returns the elements of the page. ENTER is called once the token is set.
export function signInPage(enter) {
  function use(given) {
    token.set(given);
    enter();
  }
  return [
    element("h1", {}, "Sign in"),
    ssoSlot("/"),
    isSecureContext ? passwordForm("/session", (answer) => use(answer.token))
      : notice("warning", "Signing in with a password needs HTTPS, or a browser on the server's own machine."),
    card("API token",
      paragraph("To create one, run: ", code("posthouse token create console --scope all --days 30")),
      form([["token", "Token", { type: "password" }]], "Use token", (values) => use(values.token.trim()))),
  ];
}

// Takes the session of a single sign-on that has just returned to this page.
export async function resumeSignIn() {
  const given = await finishSso("/");
  if (given) token.set(given);
}

// Reports whether the caller is a named administrator, and not an API token.
export const isSignedIn = () => Boolean(session.get()?.role);

// Ends the session on the server. An API token stays valid.
export async function signOut() {
  if (isSignedIn()) await ask("DELETE", "/session").catch(() => null);
}

export async function secondFactor(context) {
  const isRequired = session.get().secondFactorRequired;
  const request = (method, suffix, body) => ask(method, `/session/second-factor${suffix}`, body).catch((problem) => {
    if (problem.status === 401) context.signIn(problem.message);
    throw new Error(sentence(problem.message || "you are signed out"));
  });
  function setToken(given) {
    token.set(given);
    session.forget(); // the new session may have other rights
  }
  return [
    element("h1", {}, "Your second factor"),
    isRequired && notice("warning", "Administrators of this server need a second factor. Set it up to continue."),
    await secondFactorSection({ request, setToken, finished: isRequired ? () => context.go("#/") : undefined }),
  ];
}
