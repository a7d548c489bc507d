// The state of the store: its schema, its nodes and the statements that it has run.

import { local, pagedList, section } from "./list.js";
import { badge, capitalized, card, code, facts, figures, heading, notice, number, octets, table } from "./page.js";
import { get } from "./server.js";
import { may } from "./session.js";

const milliseconds = (us) => `${(us / 1000).toFixed(2)} ms`;

async function schema() {
  const lacks = await get("/schema");
  return lacks.length === 0 ? notice("good", "The schema is complete.")
    : table("Missing from the schema", [["Problem", (one) => one.text, "title"], ["Fix", (one) => one.statement && code(one.statement)]], lacks);
}

function cassandra({ nodes, ...values }) {
  return card("Cassandra", table("Nodes", [
    ["Node", (node) => node.address, "title"],
    ["Datacenter", (node) => node.datacenter],
    ["State", (node) => (node.up ? badge("Up", "good") : badge("Down", "error")), "word"],
    ["Requests", (node) => number(node.requests), "number"],
    ["Errors", (node) => number(node.errors), "number"],
    ["Mean time", (node) => milliseconds(node.mean_us), "number"],
    ["On disk", (node) => (node.disk_bytes === undefined ? "" : octets(node.disk_bytes)), "number"],
  ], nodes.filter((node) => node.up !== null)), // those of other datacenters are asked there
  facts(Object.entries(values).filter(([, value]) => typeof value !== "object").map(([name, value]) => [capitalized(name.replaceAll("_", " ")), String(value)])));
}

export async function store(context) {
  const status = await get("/status");
  const statements = Object.entries(status.statements ?? {}).sort((one, other) => other[1].total_us - one[1].total_us);
  return [
    heading("Store"),
    figures([["Engine", status.engine], ["On this machine", octets(status.store_bytes ?? 0)], ["Version", status.version]]),
    // GET /session does not list "schema check", which has the same scopes.
    may("backup state") && await schema().catch((problem) => notice("error", `Cannot check the schema: ${problem.message}`)),
    status.cassandra && cassandra(status.cassandra),
    await section("Statements by total time", () => pagedList(context, {
      caption: "Statements",
      search: "Part of the name",
      size: 10,
      load: local(statements, ([name]) => name),
      columns: [
        ["Name", ([name]) => code(name), "title"],
        ["Count", ([, one]) => number(one.count), "number"],
        ["Failed", ([, one]) => number(one.failures), "number"],
        ["Mean time", ([, one]) => milliseconds(one.total_us / one.count), "number", ([, one]) => one.total_us / one.count || 0],
      ],
    })),
  ];
}
