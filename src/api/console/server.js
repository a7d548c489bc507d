// The API under this page: requests with the token.

const KEY = "posthouse-token";

export const token = {
  get: () => sessionStorage.getItem(KEY), // of this tab alone, and gone with it
  set: (value) => sessionStorage.setItem(KEY, value),
  forget: () => sessionStorage.removeItem(KEY),
};

export class Problem extends Error {
  constructor(status, detail) {
    super(detail);
    this.status = status;
  }
}

async function request(method, path, body) {
  if (!token.get()) throw new Problem(401, ""); // signed out while a view was loading
  const headers = { Authorization: `Bearer ${token.get()}` };
  const response = await fetch(path, { method, headers, body: body === undefined ? undefined : JSON.stringify(body) }).catch(() => {
    throw new Problem(0, "The server cannot be reached. Check your connection and try again.");
  });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  throw new Problem(response.status, problem.detail ?? `the server responded with HTTP status ${response.status}`);
}

export async function ask(method, path, body) {
  const response = await request(method, path, body);
  const text = await response.text();
  return text === "" ? null : JSON.parse(text);
}

// Adds the PARAMETERS that are not empty to PATH.
export function query(path, parameters) {
  const given = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "" && value !== undefined && value !== false));
  return given.size > 0 ? `${path}?${given}` : path;
}

export const get = (path, parameters = {}) => ask("GET", query(path, parameters));
export const getText = async (path) => (await request("GET", path)).text();

// Browsers resolve "." and ".." even if they are escaped, so a request for an item with such a name would reach its parent.
export const path = (...parts) => parts.map((part) => {
  if (part === "." || part === "..") throw new Problem(0, `A browser cannot send the name “${part}”. Use the command line for it.`);
  return `/${encodeURIComponent(part)}`;
}).join("");
