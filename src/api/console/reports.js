// The summary of the DMARC and TLS reports that other servers sent about a domain.

import { local, pagedList } from "./list.js";
import { brief, card, counted, detail, element, figures, note, notice, number } from "./page.js";
import { get, path } from "./server.js";

const ROWS = 5;

const failed = (row) => element("span", { class: row.failed > 0 ? "error" : null }, number(row.failed));
const list = (context, key, caption, rows, columns) => rows.length > 0 && pagedList(context, { key, caption, columns, size: ROWS, load: local(rows) });

async function dmarcCard(context, dmarc) {
  if (dmarc.reports === 0) return card("DMARC", note("No report has arrived. Providers send them once the domain's DMARC record is published."));
  return card("DMARC", figures([["Passed", number(dmarc.passed)], ["Failed", failed(dmarc)], ["Reports", number(dmarc.reports)],
    ["Policy", brief(dmarc.policy, 12) ?? "unknown"]]),
  await list(context, "source-", "Sources", dmarc.sources, [
    ["Source", (one) => [brief(one.address), detail(brief(`From ${one.from}`))], "title"],
    ["SPF domain", (one) => brief(one.spf_domain)],
    ["Signed by", (one) => brief(one.dkim_domains.join(", "))],
    ["Passed", (one) => number(one.passed), "number"],
    ["Failed", failed, "number"],
  ]), note("Fix each failing source that is yours before you enforce a policy. Anyone can send a report, so never trust an address only because it is listed."));
}

async function tlsCard(context, tls) {
  if (tls.reports === 0) return card("TLS", note("No report has arrived. Providers send them once the domain's TLS reporting record is published."));
  return card("TLS", figures([["Sessions passed", number(tls.passed)], ["Sessions failed", failed(tls)], ["Reports", number(tls.reports)]]),
    await list(context, "failure-", "Failures", tls.failures, [
      ["Failure", (one) => brief(one.type), "title"], ["MX host", (one) => brief(one.mx_host)], ["Sessions", failed, "number"]]));
}

export async function reports(context) {
  const found = await get(path("domains", context.name, "reports")).catch((problem) => {
    if (problem.status !== 404) throw problem;
    return null;
  });
  if (found === null) return card("No reports", note(`Reports are read from the mailbox of postmaster@${context.name}. Add that address as an alias of a user.`));
  return [
    note(`Reports of the last 30 days, from the mailboxes of ${found.users.join(", ")}.`),
    found.unreadable.length > 0 && notice("warning", `${counted(found.unreadable.length, "report")} could not be read. “posthouse reports ${context.name}” gives the reasons.`),
    found.truncated && notice("warning", "There are too many reports, so the figures are incomplete."),
    await dmarcCard(context, found.dmarc), await tlsCard(context, found.tls),
  ];
}
