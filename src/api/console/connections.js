// Open connections, of the server or of one user.

import { action } from "./actions.js";
import { userLink } from "./links.js";
import { pagedList } from "./list.js";
import { badge, heading, time } from "./page.js";
import { ask, get, path } from "./server.js";

export function connectionList(context, route, size) {
  const disconnect = ({ username }) => username && action(context, "connection close", "Disconnect user", {
    isGrave: true, run: () => ask("DELETE", path("servers", "channels", username)),
  });
  return pagedList(context, {
    caption: "Connections",
    key: "connection-",
    size,
    whenEmpty: "No mail program is connected to this server.",
    load: (page) => get(route, page),
    columns: [
      ["User", (one) => (one.username ? userLink(one.username) : "Not logged in"), "title"],
      ["Protocol", (one) => [one.protocol, !one.isEncrypted && [" ", badge("No TLS", "warning")]], "word"],
      ["Client", (one) => one.remoteAddress],
      ["Since", (one) => time(one.connectionDate), "time"],
      ["", disconnect, "control"],
    ],
  });
}

export const connections = async (context) => [heading("Connections"), await connectionList(context, "/servers/channels")];
