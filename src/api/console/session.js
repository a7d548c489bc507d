// Who is signed in, and what they may do. The server decides; the console only leaves out what it would refuse.

import { get } from "./server.js";

let caller = null;

export const session = {
  get: () => caller, // the answer of GET /session
  forget() { caller = null; },
  async load() { caller ??= await get("/session"); },
};

// Reports whether the caller may use OPERATION, at least on their own domains.
export const may = (operation) => caller?.operations.includes(operation) ?? false;

// Reports whether the help desk's changes are the only ones that the caller may make. Each operation stands for one scope.
export const isHelpDesk = () => may("user passwd") && !["user add", "queue delete", "connection close", "hold add"].some(may);

export const isLimited = () => caller?.domains.length > 0;

// Reports whether the caller may use OPERATION without naming a user or a domain.
export const mayAll = (operation) => may(operation) && !isLimited();

// Reports whether a user, an address or a domain is in the caller's domains.
export const covers = (name) => !isLimited() || caller.domains.includes(name.slice(name.lastIndexOf("@") + 1).toLowerCase());
