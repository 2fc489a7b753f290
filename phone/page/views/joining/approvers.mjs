// The table of who approves what. Python computes its rows from the policies (cluster/features/phone/device/joining/approval_table.py).
import { el } from "../../dom.mjs";
import { rich, t } from "../../text.mjs";
import { btc, length, names, sats } from "../../words.mjs";

const round = (number) => (number >= 1_000_000 ? btc(number) : sats(number));

function payments({ is_listed: isListed, above_sats: above, up_to_sats: upTo }, hasException) {
  const range = upTo ? (above ? "between" : "up-to") : above ? "above" : "any";
  const payee = isListed ? t("table.listed") : hasException && t("table.otherwise");
  return [t(`table.${range}`, { above: round(above), upTo: round(upTo ?? 0) }), payee && [" ", el("small", {}, payee)]];
}

function need({ is_known: isKnown, refuses, owner, number, treasurers, budget_sats: budget, payments: most }, isMe) {
  if (!isKnown) return "unknown";
  if (refuses) return "refuses";
  if (!owner) return treasurers ? "treasurers" : budget ? "budget" : most ? "payments" : "automatic";
  return `${isMe ? "you" : "owner"}${treasurers ? ".treasurers" : ""}${number ? ".number" : ""}`;
}

const device = ({ names: all, is_me: isMe, approval }, { owners }) =>
  el("li", {}, rich(`table.${isMe && owners === 0 ? "not-needed" : need(approval, isMe)}`, {
    who: el("b", {}, isMe ? t("table.me") : names(all)),
    count: all.length, treasurers: approval.treasurers, budget: round(approval.budget_sats), payments: approval.payments, window: length(approval.window_ms),
  }));

function headline({ owners, treasurers, required: all }) {
  if (owners === null) return "";
  if (all.length === 1 && owners > 1 && !treasurers) return t("table.head.with", { name: all[0], count: owners - 1 });
  if (treasurers) return t(owners ? "table.head.both" : "table.head.treasurers", { count: owners, treasurers });
  return owners ? t("table.head.owners", { count: owners }) : t("table.head.nobody");
}

const required = ({ required: all, or_after_ms: delay }) =>
  all.length > 0 && el("li", {}, t(delay ? "table.required.until" : "table.required", { names: names(all), delay: length(delay) }));

function beyond({ signers }) {
  const own = signers.find((one) => one.is_me)?.approval;
  return own?.budget_sats > 0 && el("li", {}, t("table.beyond", { budget: round(own.budget_sats), window: length(own.window_ms) }));
}

// With `isOwn`, only this phone's part is shown, because the other devices' rules are not known.
export function approvers(rows, { isOwn = false } = {}) {
  const overlap = (one, other) => one.above_sats < (other.up_to_sats ?? Infinity) && other.above_sats < (one.up_to_sats ?? Infinity);
  const hasException = (row) => rows.some((other) => other.is_listed && overlap(row, other));
  const line = (row) => el("tr", {},
    el("th", { scope: "row" }, payments(row, hasException(row))),
    el("td", {}, headline(row) && el("strong", {}, headline(row)),
      el("ul", {}, row.signers.filter((one) => one.is_me || !isOwn).map((one) => device(one, row)), beyond(row), required(row))));
  return el("table", { class: "approvers" },
    el("thead", {}, el("tr", {}, el("th", { scope: "col" }, t("table.payment")), el("th", { scope: "col" }, t("table.who")))),
    el("tbody", {}, [...rows].sort((one, other) => one.above_sats - other.above_sats || other.is_listed - one.is_listed).map(line)));
}
