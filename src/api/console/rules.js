// A list of stored rules, with the buttons that add and remove one.

import { action } from "./actions.js";
import { local, pagedList } from "./list.js";
import { element, note } from "./page.js";
import { ask, get } from "./server.js";
import { isLimited } from "./session.js";

// Rules name whom they apply to: a user, a domain, or "all".
export const scopeText = (name) => (name === "all" ? "Everyone" : name);
export const scopeParameters = (name) => (name === "all" ? {} : { [name.includes("@") ? "user" : "domain"]: name });
export const scopeField = (key) => [key, "Applies to", isLimited() ? { hint: "A user or a domain." } : { value: "all", hint: "A user, a domain, or all." }];

const AUTHORS = { site: "Site", customer: "Customer", user: "User" };

// Returns the usual `remove` of a rule. PLACE returns its route.
export const removal = (operation, text, place) => [operation, "Remove", { text, run: () => ask("DELETE", place()) }];

// Returns a view. The server keeps rules in memory and has no search for them, so the browser gets all and searches.
//   add() and remove(rule) return [operation, label, options] for `action`. A rule that cannot be removed has false.
export const ruleList = ({ caption, route, help, whenEmpty, columns, add, remove }) => async (context) => {
  const rules = await get(route);
  const [operation, label, options] = add();
  const removeButton = (rule) => {
    const [needed, text, more] = remove(rule) || [];
    // The site's rules bind a customer, except for send-as grants.
    if (isLimited() && rule.author === "site" && needed !== "send-as revoke") return null;
    return action(context, needed, text, { isGrave: true, ...more });
  };
  return [
    element("div", { class: "heading lead" }, note(help), action(context, operation, label, { isPrimary: true, verb: "Save", ...options })),
    await pagedList(context, {
      caption,
      search: rules.length > 10 ? "Any part of a rule" : undefined,
      whenEmpty,
      load: local(rules, (rule) => Object.values(rule).join("\n")),
      columns: [...columns, ...(rules.some((rule) => rule.author in AUTHORS) ? [["Made by", (rule) => AUTHORS[rule.author], "word"]] : []), ["", removeButton, "control"]],
    }),
  ];
};
