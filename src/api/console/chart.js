// Bar charts of mail by hour and by day. Each count has a chart and a scale of its own, and a table has the same numbers.

import { card, element, note, number, table } from "./page.js";

const SVG = "http://www.w3.org/2000/svg";
const HEIGHT = 100;
const BAR_MIN = 2; // so that one message is visible next to thousands
const SERIES = [["received", "Received"], ["sent", "Sent"], ["bounced", "Bounced"], ["refused", "Refused"], ["spam", "Spam"]];

// In some time zones the hours begin at half past.
function hourName(text) {
  const date = new Date(text);
  return date.toLocaleString(undefined, { weekday: "short", hour: "numeric", minute: date.getMinutes() === 0 ? undefined : "2-digit" });
}

const dayName = (text) => new Date(text).toLocaleDateString(undefined, { month: "short", day: "numeric", timeZone: "UTC" });

function shape(name, attributes, ...children) {
  const made = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

// The empty rectangle shows the tooltip over the whole column.
function column(at, value, most, label) {
  const height = value === 0 ? 0 : Math.max(BAR_MIN, (value * HEIGHT) / most);
  return shape("g", {}, shape("title", {}, `${label}: ${number(value)}`),
    shape("rect", { class: "slot", x: at, y: 0, width: 1, height: HEIGHT }),
    shape("rect", { x: at + 0.12, y: HEIGHT - height, width: 0.76, height }));
}

function barChart([key, title], periods, nameOf) {
  const values = periods.map((period) => period[key]);
  const names = periods.map((period) => nameOf(period.time));
  const most = Math.max(...values);
  const total = values.reduce((sum, value) => sum + value, 0);
  const summary = most === 0 ? "none" : `${number(total)} in total, with a peak of ${number(most)} (${names[values.indexOf(most)]})`;
  return element("figure", { class: `chart ${key}` },
    element("figcaption", {}, element("span", { class: "note" }, title), element("strong", {}, number(total))),
    element("small", { "aria-hidden": "true" }, most === 0 ? "\u00a0" : `Peak ${number(most)}`),
    shape("svg", { viewBox: `0 0 ${values.length} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": `${title}: ${summary}` },
      ...values.map((value, at) => column(at, value, most, names[at]))),
    element("div", { class: "axis", "aria-hidden": "true" }, element("small", {}, names[0]), element("small", {}, names.at(-1))));
}

function charts(title, unit, periods, nameOf) {
  const columns = [[unit, (period) => nameOf(period.time), "title"], ...SERIES.map(([key, name]) => [name, (period) => number(period[key]), "number"])];
  const numbers = table(title, columns, periods.toReversed());
  numbers.querySelector("table").classList.remove("wide"); // six narrow columns fit a phone
  return card(title, element("div", { class: "charts" }, SERIES.map((series) => barChart(series, periods, nameOf))),
    element("details", { class: "numbers" }, element("summary", {}, "Show as a table"), numbers));
}

// STATISTICS is the answer of GET /statistics.
export const trafficCharts = ({ hours, days }) => [
  charts("Last 24 hours", "Hour", hours, hourName),
  charts("Last 30 days", "Day", days, dayName),
  note("Each recipient counts once. Sent is mail that was queued for other servers, and bounced is the part that failed. Spam is a part of received mail. Days are in UTC."),
];
