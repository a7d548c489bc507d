// Lists of users: of all domains, or of one.

import { action, inform } from "./actions.js";
import { userLink } from "./links.js";
import { local, pagedList } from "./list.js";
import { badge, brief, copyable, detail, heading, link, meter, note, number, octets, paragraph, time } from "./page.js";
import { ask, get, path } from "./server.js";
import { may } from "./session.js";

const LARGEST = 100;
const USERS_PER_REQUEST = 1000;

// ACCOUNT is the result of `user show`.
export function userState(account) {
  if (account.closed) return badge("Left");
  if (account.shared_mailbox) return badge("Shared mailbox");
  return account.suspended ? badge("Suspended", "error") : badge("Active", "good");
}

export const createInvitation = (name) => ask("POST", path("users", name, "invitation"));

export const showInvitation = ({ user, link, until }) => inform("Password link",
  paragraph(`Give this link to ${user}. It works once, until `, time(until), ", and is shown only now."), copyable("the link", link));

export const addUser = (context, domain) => action(context, "user add", "Add user", {
  isPrimary: true,
  verb: "Add",
  fields: [["name", "Address", { placeholder: `name@${domain ?? "example.org"}`, hint: domain && `The part before @${domain} is enough.` }],
    ["password", "Password", { type: "password", autocomplete: "new-password", required: false, hint: "Leave it empty to get a link with which the user sets it." }]],
  async run({ name, password }) {
    const address = name.includes("@") || !domain ? name : `${name}@${domain}`;
    await ask("PUT", path("users", address), { password: password || crypto.getRandomValues(new Uint32Array(8)).join("-") });
    const invitation = password ? null : await createInvitation(address).catch((failure) => {
      throw new Error(`${address} was added, but has no link. Set the password on the user's page. ${failure.message}`);
    });
    return { address, invitation };
  },
  async then({ address, invitation }) {
    if (invitation) await showInvitation(invitation);
    context.go(`#${path("users", address)}`);
  },
});

// A user whose details cannot be read is still listed.
async function withDetails({ username }) {
  const read = (operation, place) => (may(operation) ? get(place).catch(() => null) : null);
  const [account, quota] = await Promise.all([read("user show", path("users", username, "account")), read("quota show", path("quota", "users", username))]);
  return { username, account, quota };
}

const allUsers = (context, domain) => pagedList(context, {
  caption: "Users",
  search: "Part of the address or name",
  whenEmpty: "There are no users yet. Add one to give them a mailbox.",
  load: (page) => get("/users", { ...page, domain, displayNames: page.search !== "" }),
  cursor: (user) => user.username,
  complete: withDetails,
  columns: [
    ["User", ({ username, account }) => [userLink(username), detail(brief(account?.display_name, 60))], "title"],
    ["State", ({ account }) => (account ? userState(account) : badge("Not available", "warning")), "word"],
    ["Storage", ({ quota }) => quota && meter("Storage", quota.occupation.size, quota.computed.size, octets)],
    ["Last login", ({ account }) => account && time(account.last_login?.time, "Never"), "time"],
  ],
});

// The server has no index by size, so this reads the usage of every user. It stops when the page is left.
async function findLargest({ stopped }, domain) {
  let largest = [];
  for (let after = ""; after !== null && !stopped();) {
    const found = await get("/userDetails", { domain, after, limit: USERS_PER_REQUEST });
    after = found.length < USERS_PER_REQUEST ? null : found.at(-1).user;
    largest = [...largest, ...found].sort((one, other) => other.bytes - one.bytes).slice(0, LARGEST);
  }
  return largest;
}

const largestUsers = async (context, domain) => pagedList(context, {
  caption: "Largest users",
  whenEmpty: "There are no users yet.",
  load: local(await findLargest(context, domain)),
  columns: [
    ["User", (one) => userLink(one.user), "title"],
    ["State", ({ state }) => userState({ [state === "shared" ? "shared_mailbox" : state]: true }), "word"],
    ["Last login", (one) => time(one.last_login, "Never"), "time"],
    ["Messages", (one) => number(one.messages), "number"],
    ["Size", (one) => octets(one.bytes), "number", (one) => one.bytes],
  ],
});

export async function userList(context, domain) {
  const [place, given] = location.hash.split("?");
  if (!may("user details")) return allUsers(context, domain);
  if (new URLSearchParams(given).get("show") === "largest") {
    return [note(`The users with the most mail, up to ${LARGEST}. `, link(place, "Show all users")), await largestUsers(context, domain)];
  }
  return [note(link(`${place}?show=largest`, "Show the largest users")), await allUsers(context, domain)];
}

export const users = async (context) => [heading("Users", addUser(context)), await userList(context)];
