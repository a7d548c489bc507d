// Parts of a page that load on their own: cards, tabs, filters, and tables with search, sorting and paging.

import { button, card, element, form, note, table } from "./page.js";

const POLL_MS = 2000;
const FIRST_PAGE = { position: "", trail: [] };

export const isPhone = () => matchMedia("(max-width: 48rem)").matches;
export const pageSize = () => (isPhone() ? 10 : 20);
export const failure = (what, problem) => element("p", { class: "error", role: "alert" }, `${what}: ${problem.message}`);

// Calls ACTION periodically until the page is left.
export function repeat(action, stopped) {
  setTimeout(() => stopped() || action().catch(() => {}).finally(() => repeat(action, stopped)), POLL_MS);
}

// Resolves to a card. If LOAD fails, the rest of the page is still shown.
export async function section(title, load) {
  const content = await load().catch((problem) => {
    if (problem.status === 401) throw problem;
    return failure("Not available", problem);
  });
  const made = card(title, content);
  made.classList.add("part");
  return made;
}

// Resolves to the tabs of a page and the content of the current one. Tabs are [key, title, view]; false ones are left out.
export async function tabbed(context, base, allTabs, ...values) {
  const tabs = allTabs.filter(Boolean);
  const current = tabs.find(([key]) => key === context.tab) ?? tabs[0];
  const links = tabs.map((tab) => element("a", { href: tab[0] ? `${base}/${tab[0]}` : base, "aria-current": tab === current && "page" }, tab[1]));
  return [element("nav", { class: "tabs", "aria-label": "Parts of this page" }, links), await current?.[2](context, ...values)];
}

const parameters = () => new URLSearchParams(location.hash.split("?")[1]);

// Returns [the form, the current values]. The address holds the values, so that reloading and the back button work.
export function filters({ go }, allFields, verb = "Filter") {
  const fields = allFields.filter(Boolean);
  const values = Object.fromEntries(fields.map(([name, , attributes]) => [name, parameters().get(name) ?? attributes?.options?.[0][0] ?? ""]));
  const made = form(fields.map(([name, label, attributes]) => [name, label, { required: false, ...attributes, value: values[name] }]), verb, (given) => {
    const chosen = Object.entries(given).map(([name, value]) => [name, value.trim()]).filter(([, value]) => value !== "");
    go(`${location.hash.split("?")[0]}?${new URLSearchParams(chosen)}`);
  });
  made.role = "search";
  return [made, values];
}

// The address holds a list's search, order and position. The history entry holds the positions of the previous pages.
function readState(key) {
  const [search, sort, position] = ["search", "sort", "from"].map((name) => parameters().get(key + name) ?? "");
  return { search, sort, position, trail: history.state?.[key] ?? [] };
}

function writeState(key, { search, sort, position, trail }) {
  const [place] = location.hash.split("?");
  const given = parameters();
  for (const [name, value] of [[`${key}search`, search], [`${key}sort`, sort], [`${key}from`, position]]) {
    if (value === "") given.delete(name);
    else given.set(name, value);
  }
  history.pushState({ ...history.state, [key]: trail }, "", given.size > 0 ? `${place}?${given}` : place);
}

function pager({ position, trail }, next, move) {
  return element("div", { class: "actions pager" },
    position === "" ? null : button("First page", () => move(FIRST_PAGE)),
    trail.length < 2 ? null : button("Previous page", () => move({ position: trail.at(-1), trail: trail.slice(0, -1) })),
    next === null ? null : button("Next page", () => move({ position: next, trail: [...trail, position] })));
}

// SORT is the title of a column, with a leading "-" for descending order.
const orderOf = (sort) => ({ title: sort.replace(/^-/, ""), isDescending: sort.startsWith("-") });

// Returns what ITEM is sorted by: the result of the column's fourth member, or else the time, number or text in its cell.
function sortValue([, cell, kind, valueOf], item) {
  if (valueOf) return valueOf(item);
  const shown = element("td", {}, cell(item));
  if (kind === "time") return Date.parse(shown.querySelector("time")?.dateTime) || 0;
  return kind === "number" ? Number(shown.textContent.replaceAll(",", "")) || 0 : shown.textContent;
}

function sorted(items, columns, { title, isDescending }) {
  const column = title && columns.find((one) => one && one[0] === title);
  if (!column) return items;
  const { compare } = new Intl.Collator(undefined, { numeric: true });
  return items.map((item) => [sortValue(column, item), item])
    .sort(([one], [other]) => (isDescending ? -1 : 1) * (typeof one === "number" ? one - other : compare(one, other))).map(([, item]) => item);
}

// Returns a `load` for items that are all in the browser, so that the list can be sorted. A search looks at textOf(item).
export function local(items, textOf = String) {
  const load = async ({ search, offset, limit }, arrange) => arrange(items.filter((item) => textOf(item).toLowerCase().includes(search.toLowerCase())))
    .slice(Number(offset), Number(offset) + limit);
  return Object.assign(load, { isSortable: items.length > 1 });
}

// Resolves to a table that shows one page of a list.
//   load({search, limit, after or offset}) resolves to the items.
//   cursor(item) gives the `after` of the next page. Without it, the list pages by `offset`.
//   complete(item) resolves to the item with its details. It is called only for the visible rows.
//   search is the placeholder of the search field; without it there is none. whenEmpty says what to do without items.
//   key tells several lists of one page apart. With polls, the page is reloaded periodically.
export async function pagedList({ stopped, signIn }, options) {
  const { caption, columns, load, cursor, complete, search, whenEmpty, size = pageSize(), key = "", polls = false } = options;
  const body = element("div");
  let state = readState(key);
  let loads = 0;
  let displayed = null;

  async function fetchPage() {
    const page = { search: state.search, limit: size + 1, [cursor ? "after" : "offset"]: state.position };
    const found = await load(page, (all) => sorted(all, columns, orderOf(state.sort)));
    const items = found.slice(0, size);
    const next = found.length <= size ? null : cursor?.(items.at(-1)) ?? String(Number(state.position) + size);
    return { items: complete ? await Promise.all(items.map(complete)) : items, next };
  }

  // Numbers and times start with the largest and the newest.
  async function choose([title, , kind]) {
    const order = orderOf(state.sort);
    const isDescending = order.title === title ? !order.isDescending : kind === "number" || kind === "time";
    await move({ ...FIRST_PAGE, sort: isDescending ? `-${title}` : title });
    body.querySelector("[aria-sort] button")?.focus();
  }

  function contentOf({ items, next }) {
    const nothing = state.search ? `Nothing matches “${state.search}”.` : state.position ? "There are no more items." : whenEmpty;
    if (searchForm) searchForm.hidden = items.length === 0 && !state.search && !state.position;
    return [table(caption, columns, items, nothing, load.isSortable ? { ...orderOf(state.sort), choose } : null), pager(state, next, move)];
  }

  async function refresh() {
    const number = ++loads;
    const found = await fetchPage().catch((problem) => problem);
    if (number !== loads || stopped()) return;
    if (found.status === 401) signIn(found.message);
    const text = JSON.stringify([state, found]);
    if (text !== displayed) body.replaceChildren(...(found instanceof Error ? [failure(caption, found)] : contentOf(found)));
    displayed = text; // an unchanged table keeps its focus and selection
  }

  async function move(to) {
    if (stopped()) return;
    state = { ...state, ...to };
    displayed = null;
    writeState(key, state);
    const wasInside = body.contains(document.activeElement);
    body.replaceChildren(note("Loading…"));
    await refresh();
    if (wasInside && !stopped()) list.focus();
  }

  const searchForm = search && form([["search", "Search", { type: "search", required: false, placeholder: search, value: state.search }]], "Search",
    (values) => move({ ...FIRST_PAGE, search: values.search.trim() }));
  searchForm?.setAttribute("role", "search");
  const list = element("div", { class: "list", tabindex: "-1" }, searchForm, body);
  await refresh();
  if (polls) repeat(refresh, stopped);
  return list;
}
