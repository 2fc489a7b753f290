// A table whose rows become blocks on a narrow screen.
import { el } from "../dom.mjs";
import { t } from "../text.mjs";

// `columns` has pairs of a class and a text key. Each of `rows` has one cell for each column.
export const table = (columns, rows) =>
  el("table", { class: "list-table" },
    el("thead", {}, el("tr", {}, columns.map(([kind, key]) => el("th", { scope: "col", class: kind }, t(key))))),
    el("tbody", {}, rows.map((cells) => el("tr", {}, columns.map(([kind], at) => el("td", { class: kind }, cells[at]))))));

// Sums above a table, as pairs of a name and a value.
export const totals = (pairs) =>
  el("div", { class: "totals" }, pairs.map(([name, sum]) => el("span", {}, el("span", { class: "soft" }, name), " ", el("b", {}, sum))));

export const abridged = (to) => (to.length > 24 ? `${to.slice(0, 12)}…${to.slice(-6)}` : to);
