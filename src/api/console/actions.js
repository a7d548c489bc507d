// Buttons that change something. Each names its operation, and exists only if the caller may use it.

import { actions, button, controls, element, modal, paragraph } from "./page.js";
import { get, path } from "./server.js";
import { may } from "./session.js";

const trimmed = (form) => Object.fromEntries([...new FormData(form)].map(
  ([name, value]) => [name, form.elements[name].type === "text" ? value.trim() : value]));

// Shows one step of a dialog. Resolves to [the result of SUBMIT, whether it is still open], or to null if canceled. An error
// stays in the dialog, with the input.
function step(context, { title, content, verb, isGrave }, submit) {
  return new Promise((resolve) => {
    const error = element("p", { class: "error", role: "alert" });
    const form = element("form", {}, element("h2", {}, title), content, error,
      actions(button("Cancel", () => dialog.close()), element("button", { type: "submit", class: isGrave ? "grave" : null }, verb)));
    const dialog = modal(title, form);
    dialog.addEventListener("close", () => form.ariaBusy || resolve(null));
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      if (form.ariaBusy) return;
      form.ariaBusy = "true";
      error.replaceChildren();
      try {
        resolve([await submit(trimmed(form)), dialog.open]);
        dialog.close();
      } catch (problem) {
        if (dialog.open && problem.status !== 401) error.textContent = problem.message;
        else context.again(Promise.reject(problem));
      }
      form.ariaBusy = null;
    });
  });
}

// Shows a result that must be read, such as a new password. Resolves when the dialog is closed.
export function inform(title, ...content) {
  const dialog = modal(title, element("form", { method: "dialog" }, element("h2", {}, title), content, element("button", { type: "submit" }, "Close")));
  return new Promise((resolve) => { dialog.addEventListener("close", resolve); });
}

async function perform(context, { title, text, fields = [], preview, verb, isGrave, run, then }) {
  const content = [text ? paragraph(text) : null, controls(fields)];
  let last = { content, submit: run };
  if (preview) {
    const look = async (values) => ({ content: await preview(values), submit: () => run(values) });
    const [found, isWanted] = fields.length > 0 ? await step(context, { title, content, verb: "Preview" }, look) ?? [] : [await look({}), true];
    if (!isWanted || context.stopped()) return;
    last = found;
  }
  const done = await step(context, { title, content: last.content, verb, isGrave }, last.submit);
  if (done && await context.again(done[0], !then)) await then?.(done[0]);
}

// Returns a button, or null if the caller may not use OPERATION.
//   run(values) makes the change. Then the page is refreshed, unless there is a then(result).
//   With `text` or `fields`, a dialog asks first. `title` and `verb` default to LABEL.
//   preview(values) resolves to what a dry run found, which the user must confirm.
export function action(context, operation, label, options) {
  if (!may(operation)) return null;
  const asks = options.text || options.fields || options.preview;
  const made = button(label, () => (asks ? perform(context, { title: label, verb: label, ...options })
    .catch((problem) => context.again(Promise.reject(problem))) : context.again(Promise.resolve().then(() => options.run({})))), options.isGrave);
  made.classList.toggle("primary", options.isPrimary === true);
  return made;
}

// Waits for the end of the task that the request SUBMITTED starts, and fails if the task does. Resolves to its result.
export async function finished(submitted) {
  const { taskId } = await submitted;
  if (!may("task await")) return null;
  const { status, additionalInformation: outcome } = await get(path("tasks", taskId, "await"), { timeout: "1h" });
  if (status !== "completed") throw new Error(outcome?.error?.text ?? `The task is ${status}.`);
  return outcome?.result;
}
