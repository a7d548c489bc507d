// The quota of a user, and the quota for each user of a domain.

import { action } from "./actions.js";
import { number, octets } from "./page.js";
import { ask } from "./server.js";

const UNITS = ["", "K", "M", "G", "T"];

// Writes a size as the command line takes it, without rounding.
export function sizeText(bytes) {
  const power = UNITS.findLastIndex((_, at) => bytes % 1024 ** at === 0 && (bytes > 0 || at === 0));
  return `${bytes / 1024 ** power}${UNITS[power]}`;
}

// The API has null for an inherited limit, and -1 for none.
const limitText = (value, format) => (value === null ? "" : value < 0 ? "none" : format(value));

function parseLimit(text, example) {
  if (text === "") return null;
  if (text.toLowerCase() === "none") return -1;
  const found = /^(\d+(?:\.\d+)?) ?(?:([KMGT])(?:i?B)?)?$/i.exec(text);
  if (!found) throw new Error(`“${text}” is not a limit. Enter one such as ${example}, or none.`);
  return Math.round(found[1] * 1024 ** UNITS.indexOf((found[2] ?? "").toUpperCase()));
}

export function quotaText({ size, count }) {
  return [size > -1 && size !== null && octets(size), count > -1 && count !== null && `${number(count)} messages`].filter(Boolean).join(", ") || "No limit";
}

// PLACE is the quota's route, and OWN its stored limits.
export const quotaAction = (context, label, place, own) => action(context, "quota set", label, {
  verb: "Save",
  text: "Leave a field empty to inherit the default, or enter none for no limit.",
  fields: [["size", "Storage", { required: false, placeholder: "5G", value: limitText(own.size, sizeText) }],
    ["count", "Messages", { required: false, pattern: "\\d+|none", value: limitText(own.count, String) }]],
  run: ({ size, count }) => ask("PUT", place, { size: parseLimit(size, "500M or 5G"), count: parseLimit(count, "100000") }),
});
