// The sections of the console, and the view that an address names.

import { addresses, targets } from "./addresses.js";
import { administrators } from "./administrators.js";
import { audit } from "./audit.js";
import { connections } from "./connections.js";
import { domain } from "./domain.js";
import { domains } from "./domains.js";
import { overview } from "./overview.js";
import { element } from "./page.js";
import { policy } from "./policy.js";
import { quarantine, queue, queuedMail } from "./queue.js";
import { holds, retention } from "./retention.js";
import { routing } from "./routing.js";
import { certificates, lockouts, tokens } from "./security.js";
import { isHelpDesk, may } from "./session.js";
import { isSignedIn, secondFactor } from "./sign_in.js";
import { store } from "./store.js";
import { tasks } from "./tasks.js";
import { trace } from "./trace.js";
import { user } from "./user.js";
import { users } from "./users.js";

// A section is [key, title, the operation that it needs or a function that decides, the view of #/KEY, the view of
// #/KEY/NAME[/TAB]]. A view gets a context (console.js), and resolves to the elements of its page.
const GROUPS = [
  ["", [["", "Overview", "attention", overview]]],
  ["Accounts", [
    ["domains", "Domains", "domain list", domains, domain],
    ["users", "Users", "user list", users, user],
    ["aliases", "Aliases", "alias list", addresses("alias"), targets("alias")],
    ["groups", "Groups", "alias list", addresses("group"), targets("group")],
    ["forwards", "Forwards", "alias list", addresses("forward"), targets("forward")],
  ]],
  ["Mail", [
    ["trace", "Trace", "trace", trace],
    ["queue", "Queue", "queue list", queue, queuedMail],
    ["quarantine", "Quarantine", "queue list", quarantine, queuedMail],
  ]],
  ["Rules", [
    ["policy", "Policy", "policy list", policy],
    ["routing", "Routing", () => ["route list", "destination list", "route test"].some(may), routing],
    ["retention", "Retention", "retention list", retention],
    ["holds", "Legal holds", "hold list", holds],
  ]],
  ["Security", [
    ["tokens", "API tokens", "token list", tokens],
    ["lockouts", "Lockouts", "lockout list", lockouts],
    ["audit", "Audit log", "audit", audit],
    ["administrators", "Administrators", "admin list", administrators],
    ["second-factor", "Your second factor", isSignedIn, secondFactor],
  ]],
  ["Server", [
    ["connections", "Connections", "connection list", connections],
    ["certificates", "Certificates", "certificate list", certificates],
    ["tasks", "Tasks", "task list", tasks],
    ["store", "Store", "status", store],
  ]],
];

const isAllowed = ([, , need]) => (typeof need === "function" ? need() : may(need));

// The help desk may read these sections, but has no work in them. Links and addresses still open them.
const NOT_FOR_HELP_DESK = ["routing", "retention", "holds", "tokens", "administrators", "certificates", "tasks", "store"];

// Returns the links to the sections that are of use to the caller.
export function menu(currentKey) {
  const isListed = (section) => isAllowed(section) && (section[0] === currentKey || !isHelpDesk() || !NOT_FOR_HELP_DESK.includes(section[0]));
  const entry = ([key, title]) => element("a", { href: `#/${key}`, "aria-current": key === currentKey && "page" }, title);
  return GROUPS.filter(([, sections]) => sections.some(isListed)).map(([title, sections]) => element("div", { role: "group", "aria-label": title || null },
    title ? element("p", { "aria-hidden": "true" }, title) : null, sections.filter(isListed).map(entry)));
}

function refusal(text) {
  return () => { throw new Error(text); };
}

// Returns {key, view, name, tab} for the fragment of an address. Without a section, it is the first that the caller may use.
export function locate(hash) {
  const [, given = "", name = "", tab = ""] = hash.split("?")[0].split("/");
  const sections = GROUPS.flatMap(([, members]) => members);
  const section = sections.find(given === "" ? isAllowed : ([key]) => key === given);
  if (given !== "" && !section) return { view: refusal("The console has no such page.") };
  if (!section || !isAllowed(section)) return { view: refusal("Your role or token does not include this page.") };
  const [key, , , list, one] = section;
  return name !== "" && one ? { key, view: one, name, tab } : { key, view: list, name: "", tab: name };
}
