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

async function request(method, path, body) {
  if (!token.get()) throw new Problem(401, ""); // signed out while a view was loading
  const headers = { Authorization: `Bearer ${token.get()}` };
  const response = await fetch(path, { method, headers, body: body === undefined ? undefined : JSON.stringify(body) });
  if (response.ok || response.status === 503) return response;
  const problem = await response.json().catch(() => ({}));
  throw new Problem(response.status, problem.detail ?? `the server responded with HTTP status ${response.status}`);
}

export async function ask(method, path, body) {
  const response = await request(method, path, body);
  const text = await response.text();
  return text === "" ? null : JSON.parse(text);
}

export const path = (...parts) => parts.map((part) => `/${encodeURIComponent(part)}`).join("");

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
