// The API under this page: requests with the token, and the figures of /metrics.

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

async function request(method, path, body, accepts = (response) => response.ok) {
  if (!token.get()) throw new Problem(401, ""); // signed out while a view was loading
  const headers = { Authorization: `Bearer ${token.get()}` };
  const response = await fetch(path, { method, headers, body: body === undefined ? undefined : JSON.stringify(body) }).catch(() => {
    throw new Problem(0, "The server cannot be reached. Check your connection and try again.");
  });
  if (accepts(response)) return response;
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

// An unhealthy server sends its report with the status 503.
export async function healthReport() {
  const isReport = (response) => response.headers.get("Content-Type") === "application/json";
  return (await request("GET", "/healthcheck", undefined, isReport)).json();
}

// Browsers resolve "." and ".." even if they are escaped, so a request for an item with such a name would reach its parent.
export const path = (...parts) => parts.map((part) => {
  if (part === "." || part === "..") throw new Problem(0, `A browser cannot send the name “${part}”. Use the command line for it.`);
  return `/${encodeURIComponent(part)}`;
}).join("");

// {name: sum over its labels}
export async function figures() {
  const text = await (await request("GET", "/metrics")).text();
  const sums = {};
  for (const line of text.split("\n")) {
    const found = /^([a-z_0-9]+)(?:\{.*\})? ([-+.0-9eE]+)$/.exec(line);
    if (found) sums[found[1]] = (sums[found[1]] ?? 0) + Number(found[2]);
  }
  return sums;
}
