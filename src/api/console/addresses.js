// Aliases, groups and forwards: the list of each type, and the targets of one address.

import { action } from "./actions.js";
import { back } from "./links.js";
import { local, pagedList } from "./list.js";
import { heading, link, note, number } from "./page.js";
import { ask, get, path } from "./server.js";

const SHOWN = 3;

const TYPES = {
  alias: {
    title: "Aliases", page: "aliases", source: "Alias", target: "Target", targets: "Targets", kinds: ["Alias", "DomainAlias"],
    help: "Mail for an alias goes to its targets. The alias @example.org receives the mail for all unknown addresses of that domain.",
    route: (address, target) => path("address", "aliases", target, "sources", address),
  },
  group: {
    title: "Groups", page: "groups", source: "Group", target: "Member", targets: "Members", kinds: ["Group"],
    help: "Mail for a group goes to all of its members. Adding the first member creates the group.",
    route: (address, target) => path("address", "groups", address, target),
  },
  forward: {
    title: "Forwards", page: "forwards", source: "User", target: "Forward to", targets: "Targets", kinds: ["Forward"],
    help: "A user's mail goes to the forward targets. The user keeps a copy only if they are a target too.",
    route: (address, target) => path("address", "forwards", address, "targets", target),
  },
};

function addAction(context, type, label, fields, addressOf) {
  const { target: title, route } = TYPES[type];
  return action(context, "alias add", label, {
    isPrimary: fields.length > 0,
    verb: "Add",
    fields: [...fields, ["target", title], type === "forward" && ["copy", "Keep a copy", { type: "checkbox", checked: true }]],
    async run(values) {
      const address = addressOf(values);
      await ask("PUT", route(address, values.target));
      if (values.copy) await ask("PUT", route(address, address));
    },
  });
}

export const addAddress = (context, type) => addAction(context, type, `Add ${type}`, [["address", TYPES[type].source]], (values) => values.address);

// Returns the button that adds a target to the page's address.
export const addTarget = (context, type) => addAction(context, type, type === "group" ? "Add member" : "Add target", [], () => context.name);

function summary({ targets: first, targetCount }) {
  return first.slice(0, SHOWN).join(", ") + (targetCount > SHOWN ? ` and ${number(targetCount - SHOWN)} more` : "");
}

// With DOMAIN, it lists the addresses and targets that contain @DOMAIN, and has no search.
export const addressList = (context, type, domain) => pagedList(context, {
  caption: TYPES[type].title,
  search: domain ? undefined : "Address or target",
  whenEmpty: domain ? "This domain has no aliases yet. Add the first one." : `There are no ${TYPES[type].page} yet. Add the first one.`,
  load: (page) => get("/addresses", { ...page, type, ...(domain && { search: `@${domain}` }) }),
  cursor: (one) => one.address,
  columns: [[TYPES[type].source, (one) => link(`#${path(TYPES[type].page, one.address)}`, one.address), "title"], [TYPES[type].targets, summary]],
});

// Returns the view of all addresses of TYPE.
export const addresses = (type) => async (context) => [
  heading(TYPES[type].title, addAddress(context, type)), note(TYPES[type].help), await addressList(context, type),
];

// Resolves to the list of the targets of the page's address. The server returns all of them at once, because an address
// has at most 10,000. A list with a SIZE is short, and has no search.
export async function targetList(context, type, size) {
  const { name } = context;
  const { kinds, route, targets: caption } = TYPES[type];
  const all = (await get(path("mappings", "user", name))).filter((one) => kinds.includes(one.type))
    .map((one) => (one.type === "DomainAlias" ? `@${one.mapping}` : one.mapping));
  const remove = (target) => action(context, "alias remove", "Remove", {
    isGrave: true, text: `Stop delivering the mail of ${name} to ${target}?`, run: () => ask("DELETE", route(name, target)),
  });
  return pagedList(context, {
    caption,
    size,
    key: "target-",
    search: size ? undefined : "Part of the address",
    whenEmpty: type === "forward" ? "Mail is not forwarded." : `This ${type} no longer exists. Adding an address creates it again.`,
    load: local(all),
    columns: [["Address", (target) => (target === name ? `${target} (keeps a copy)` : target)], ["", remove, "control"]],
  });
}

// Returns the view of one address of TYPE.
export const targets = (type) => async (context) => [
  back(`#/${TYPES[type].page}`, TYPES[type].title), heading(context.name, addTarget(context, type)), await targetList(context, type),
];
