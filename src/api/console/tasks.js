// Maintenance tasks: those that the store can run, and the recent ones.

import { action } from "./actions.js";
import { pagedList } from "./list.js";
import { badge, brief, confirmed, detail, form, heading, meter, time } from "./page.js";
import { ask, get, path } from "./server.js";
import { mayAll } from "./session.js";

const FLAGS = { dryRun: "Dry run", repair: "Repair", full: "Read all content" };
const STATES = {
  waiting: ["Waiting"], inProgress: ["Running", "warning"], cancelRequested: ["Canceling", "warning"], completed: ["Completed", "good"],
  canceled: ["Canceled"], failed: ["Failed", "error"],
};

function stateOf({ status, additionalInformation: { progress, error, findingCount } = {} }) {
  return [badge(...STATES[status]), detail(status === "inProgress" && meter("Progress", progress?.done ?? 0, progress?.of || null)),
    detail(brief(error?.text, 300)), detail(findingCount > 0 && `Findings: ${findingCount}`)];
}

// Returns a form that shows only the flags of the selected task.
function starter(types, again) {
  const checkboxes = Object.entries(FLAGS).map(([flag, label]) => [flag, label, { type: "checkbox", value: "true" }]);
  const made = form([["task", "Task", { options: types.map((type) => type.task) }], ...checkboxes], "Start",
    async (values) => {
      if (values.task === "erase" && !values.dryRun && !await confirmed("Erase the remains of deleted mail permanently?", "Erase")) return;
      await again(ask("POST", `/tasks?${new URLSearchParams(values)}`));
    });
  const update = () => {
    const { flags } = types[made.elements.task.selectedIndex];
    for (const flag of Object.keys(FLAGS)) made.elements[flag].disabled = made.elements[flag].parentElement.hidden = !flags.includes(flag);
  };
  made.elements.task.addEventListener("change", update);
  update();
  return made;
}

export async function tasks(context) {
  const cancel = (task) => ["waiting", "inProgress"].includes(task.status)
    && action(context, "task cancel", "Cancel", { isGrave: true, run: () => ask("DELETE", path("tasks", task.taskId)) });
  const [types, list] = await Promise.all([mayAll("task submit") && mayAll("check") && get("/taskTypes"), pagedList(context, {
    caption: "Tasks, newest first",
    polls: true,
    whenEmpty: "No task has run recently.",
    load: (page) => get("/tasks", page),
    columns: [["Task", (task) => task.type, "title"], ["State", stateOf], ["Started", (task) => time(task.startedDate), "time"], ["", cancel, "control"]],
  })]);
  return [heading("Tasks"), types && starter(types, context.again), list];
}
