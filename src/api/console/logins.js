// A user's recent logins and open connections.

import { connectionList } from "./connections.js";
import { pagedList, section } from "./list.js";
import { time } from "./page.js";
import { get, path } from "./server.js";
import { may } from "./session.js";

const logins = (context) => pagedList(context, {
  caption: "Recent logins",
  key: "login-",
  size: 10,
  whenEmpty: "No login is recorded.",
  load: (page) => get(path("users", context.name, "logins"), page),
  columns: [
    ["Latest", (one) => time(one.time), "title"],
    ["Protocol", (one) => one.protocol, "word"],
    ["Client", (one) => one.address],
    ["Credential", (one) => one.credential],
    ["First", (one) => time(one.first), "time"],
  ],
});

export const activity = (context) => Promise.all([
  may("user logins") && section("Recent logins", () => logins(context)),
  may("connection list") && section("Open connections", () => connectionList(context, path("servers", "channels", context.name), 5)),
]);
