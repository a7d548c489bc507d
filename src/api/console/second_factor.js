// The signed-in user's second factor: a section of both the console and the self-service page.

import { actions, button, card, element, field, notice, paragraph, present } from "./page.js";
import { cardForm } from "./password_form.js";
import { t, tCount, tNodes } from "./texts.js";

const QUIET_ZONE = 4; // modules of white that a scanner needs around the code
const MODULE_PIXELS = 4;

// It is black on white in the dark scheme too, because many scanners need that.
function qrCode(rows) {
  const draw = (name, attributes) => {
    const made = document.createElementNS("http://www.w3.org/2000/svg", name);
    for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
    return made;
  };
  const size = rows.length + 2 * QUIET_ZONE;
  const runs = rows.flatMap((row, y) => [...row.matchAll(/1+/g)].map(
    ({ 0: run, index }) => `M${index + QUIET_ZONE} ${y + QUIET_ZONE}h${run.length}v1h-${run.length}z`));
  const picture = draw("svg", {
    viewBox: `0 0 ${size} ${size}`, width: size * MODULE_PIXELS, height: size * MODULE_PIXELS,
    "shape-rendering": "crispEdges", role: "img", "aria-label": t("QR code for your authenticator app"),
  });
  picture.append(draw("rect", { width: size, height: size, fill: "#fff" }), draw("path", { d: runs.join(""), fill: "#000" }));
  return picture;
}

const passwordField = () => field("password", t("Your password"), { required: true, type: "password", autocomplete: "current-password" });

function setupForm({ secret, uri, qr }, change) {
  return cardForm([
    element("h2", {}, t("Set up an authenticator app")),
    notice("warning", t("Your password will stop working in mail programs. Give each of them an app password instead.")),
    paragraph(tNodes("Scan this with the app, {{link}}, or enter the key by hand.", { link: element("a", { href: uri }, t("open it on this device")) })),
    qr.length > 0 && qrCode(qr),
    element("p", { class: "secret" }, secret.match(/.{4}/g).join(" ")),
    field("code", t("Code from the app"), { required: true, autocomplete: "one-time-code", inputmode: "numeric" }),
    passwordField(),
  ], t("Turn on"), (data) => change("", { secret, code: data.get("code"), password: data.get("password") }));
}

const codesCard = (codes, saved) => card(t("Recovery codes"),
  paragraph(t("Keep these in a safe place, away from your phone. Each signs you in once without the app. They are not shown again.")),
  element("pre", {}, codes.join("\n")), actions(button(t("I have saved them"), saved)));

// Resolves to an element that keeps itself up to date.
//   request(method, suffix, body) asks the page's second-factor route, and setToken(token) replaces the page's session.
//   finished, if given, is called when the user has saved new recovery codes.
export async function secondFactorSection({ request, setToken, finished }) {
  const section = element("div", { tabindex: "-1" });

  function show(...children) {
    section.replaceChildren(...present(children));
    section.focus({ preventScroll: true });
  }

  const reload = () => load().catch((failure) => show(notice("error", failure.message)));

  async function change(suffix, body) {
    const answer = await request("POST", suffix, body);
    if (answer.token) setToken(answer.token);
    if (answer.recovery_codes) show(codesCard(answer.recovery_codes, finished ?? reload));
    else await reload();
  }

  function step(form) {
    show(form, button(t("Cancel"), reload));
    form.querySelector("input").focus();
  }

  const withPassword = (title, text, suffix) => step(cardForm([element("h2", {}, title), paragraph(text), passwordField()], title,
    (data) => change(suffix, { password: data.get("password") })));

  async function load() {
    const { method, setup, recovery_codes_left: left } = await request("GET", "");
    if (method === "oidc") {
      show(paragraph(t("You sign in through your organisation, which manages your second factor. Your password does not work here or in mail programs.")));
    } else if (method === "none") {
      show(paragraph(t("With a second factor, signing in also needs a code from your phone, so a stolen password is not enough.")), setupForm(setup, change));
    } else {
      show(card(t("The second factor is on"),
        paragraph(t("Signing in needs a code from your authenticator app. Mail programs need an app password.")),
        element("p", { class: left < 3 ? "warning" : null }, tCount(left, "You have {{count}} recovery code left.", "You have {{count}} recovery codes left.")),
        actions(
          button(t("New recovery codes"), () => withPassword(t("Create new codes"), t("Your old recovery codes will stop working."), "/recovery-codes")),
          button(t("Move to another app"), () => step(setupForm(setup, change))),
          button(t("Turn off"), () => withPassword(t("Turn off"), t("Your password alone will open your account again."), "/off"), true))));
    }
  }

  await load();
  return section;
}
