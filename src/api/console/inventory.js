// The members of `user show`, and of the results of `user leave` and `user lockdown`, in words.

import { brief, capitalized, element, facts } from "./page.js";

const SHOWN = 5;

const LABELS = new Map(Object.entries({
  access_to: "Can open", app_passwords: "App passwords", certificate_login: "Client certificate", delegates: "Others sending as them",
  earlier_ids: "Earlier holders", forwarded_by: "Gets forwards of", forwards: "Forwards to", held_messages: "Queued messages to hold",
  returned_messages: "Queued forwards to deliver to the user",
  holds: "Legal holds", id: "Account id", journal_of: "Gets the journal of", may_forward_to: "May forward to", oidc_subject: "OIDC subject",
  policy: "Policy settings", poster_of: "May post to", push: "Push subscriptions", redirects: "Scripts send to", send_as: "May send as",
  files_into: "Scripts file into", identities: "JMAP identities add", links: "Reset links", links_made: "Reset links made",
  authors: "Settings made by",
  access: "Who has access", deputy_of: "Deputy of", vacation: "Out-of-office reply", auto_replies: "Automatic replies", credentials_valid_after: "Last lockdown",
}));

const ITEMS = new Map(Object.entries({
  access: (one) => [capitalized(one.kind), one.who, one.detail && `(${one.detail})`].filter(Boolean).join(" "),
  access_to: (one) => `${one.mailbox} of ${one.owner}`,
  administrator: (one) => `${one.role}, for ${one.domains}`,
  auto_replies: (one) => (one.script ? `${one.kind} in the script ${one.script}` : "Out-of-office reply"),
  files_into: (one) => `${one.mailbox} (script ${one.script})`,
  identities: (one) => `${one.to} (${one.field})`,
  links: (one) => `Made by ${one.maker}, until ${one.until}`,
  links_made: (one) => `For ${one.user}, until ${one.until}`,
  holds: (one) => `${one.reason} (on ${one.name})`,
  oidc_subject: (one) => `${one.subject} at ${one.issuer}`,
  redirects: (one) => `${one.to} (${one.active ? "active" : "inactive"} script ${one.script})`,
  retention: (one) => `${one.mailbox}: ${one.days === "never" ? "never deleted" : `${one.days} days`}`,
  shares: (one) => `${one.mailbox} with ${one.with}`,
}));

const plain = (item) => (item === true ? "Yes" : typeof item === "object" ? Object.values(item).join(": ") : String(item));

// Shows the first items, and the others on request.
export function lines(items) {
  const shown = items.map((item) => element("div", {}, typeof item === "string" ? brief(item, 200) : item));
  return [shown.slice(0, SHOWN), items.length > SHOWN && element("details", {}, element("summary", {}, `${items.length - SHOWN} more`), shown.slice(SHOWN))];
}

// Returns the row of `facts` for one member. Its value is empty if the member is.
export function row(key, value) {
  const items = (key === "authors" ? Object.entries(value).map((pair) => pair.join(": ")) : [value].flat())
    .filter(Boolean).map(ITEMS.get(key) ?? plain);
  return [LABELS.get(key) ?? capitalized(key.replaceAll("_", " ")), items.length > 0 ? lines(items) : null];
}

// Lists all members that are not empty, apart from those in EXCEPT. Returns null if there are none.
export function inventory(members, except) {
  const rows = Object.entries(members).filter(([key]) => !except.includes(key)).map(([key, value]) => row(key, value)).filter(([, value]) => value);
  return rows.length > 0 ? facts(rows) : null;
}
