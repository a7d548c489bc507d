// Links between pages. One that the caller could not follow is plain text.

import { link, paragraph } from "./page.js";
import { path, query } from "./server.js";
import { covers, may } from "./session.js";

export const userLink = (name) => (may("user list") && covers(name) ? link(`#${path("users", name)}`, name) : name);
export const domainLink = (name) => (may("domain list") && covers(name) ? link(`#${path("domains", name)}`, name) : name);
export const traceLink = (id, text) => (may("trace") && id ? link(query("#/trace", { message: id }), text) : null);

export function back(address, text) {
  const made = paragraph(link(address, `‹ ${text}`));
  made.className = "back";
  return made;
}
