// Rows of the books as a table, and the details of one that has no payment screen.
import { hideable, isHidden } from "../amounts.mjs";
import { address, amount, card, el, facts } from "../dom.mjs";
import { has, t } from "../text.mjs";
import { toneOf } from "../views/wallet/stages.mjs";
import { pastPayee } from "../views/requests/who.mjs";
import { moment, names, visible } from "../words.mjs";
import { abridged } from "./table.mjs";

const isUnpaid = (entry) => entry.unpaid_sats !== null;
const isByChannel = (entry) => typeof entry.channel_sats === "number";
const isTransfer = (entry) => ["channel-open", "channel-close", "loop-out"].includes(entry.kind);
const isCost = (entry) => ["channel-fee", "loop-out-fee", "cancel", "consolidate"].includes(entry.kind);
const feeOf = (entry) => entry.fee_sats + (entry.channel_fee_sats ?? 0);
const moved = (entry) => (isCost(entry) ? -feeOf(entry) : (entry.channel_sats ?? entry.sats));
const signOf = (entry) => (isTransfer(entry) || !moved(entry) ? "" : moved(entry) > 0 ? "+" : "−");
const known = (key, fallback) => t(has(key) ? key : fallback);
const kindOf = (entry) => known(`desk.kind.${entry.kind}`, "desk.kind.other");
const when = (entry) => (entry.at_s ? moment(entry.at_s * 1000) : t("desk.entry.undated"));
// A cancellation's row has the status of the payment that it cancels, but stands for its own transaction.
const stateOf = ({ kind, status }) => (kind !== "cancel" ? status : status === "cancelled" ? "confirmed" : "unconfirmed");
const statusOf = (entry) => (entry.stage ? t(`stage.${entry.stage}.short`) : known(`desk.status.${stateOf(entry)}`, "desk.status.unknown"));
const isUndecided = ({ stage }) => stage && (toneOf(stage) !== "stopped" || stage === "perhaps-paid");
const TONES = { confirmed: "good", failed: "bad", reverted: "bad", withdrawn: "off", cancelled: "off" };

export const pill = (tone, text) => el("span", { class: `pill ${tone}` }, text);

// The sums of a page of the history, with their names. Money in channels is counted apart, as in the books.
export const totalsOf = (found) => [
  ["received", found.received_sats], ["sent", found.sent_sats], ["fees", found.fee_sats],
  found.channel_received_sats > 0 && ["channel-received", found.channel_received_sats],
  found.channel_sent_sats > 0 && ["channel-sent", found.channel_sent_sats],
].filter(Boolean).map(([key, sats]) => [t(`desk.history.${key}`), hideable(sats)]);

// A payment that has moved no money has no sign, so that it does not look like a debit.
function sum(entry) {
  if (isUnpaid(entry)) return [el("span", { class: "soft" }, hideable(entry.unpaid_sats)), !isUndecided(entry) && el("small", {}, t(entry.kind === "deposit" ? "desk.entry.not-received" : "desk.entry.not-sent"))];
  const sign = isHidden() ? "" : signOf(entry);
  return [
    el("span", { class: signOf(entry) === "+" && "gain" }, sign, hideable(Math.abs(moved(entry)))),
    isByChannel(entry) && el("small", {}, t("desk.entry.in-channels")),
    feeOf(entry) > 0 && !isCost(entry) && el("small", {}, t("desk.entry.fee", { amount: hideable(feeOf(entry)) })),
  ];
}

const isToAddress = (entry) => ["pay", "sweep"].includes(entry.kind);

// Only a payment to an address has a name that a link, a file or a program may have chosen.
function payeeOf(entry, place) {
  const { name = "", known_name: knownName, payee_status: status } = entry;
  if (isToAddress(entry)) return pastPayee(knownName || name || place || "", status, Boolean(name) && !knownName);
  return !isTransfer(entry) && !isCost(entry) && visible(name);
}

function line(entry, open, hasBalance) {
  const place = entry.address && abridged(entry.address), payee = payeeOf(entry, place);
  const more = entry.note ? visible(entry.note) : payee !== place && place;
  return el("tr", { onclick: () => open(entry) },
    el("td", { class: "what" }, el("button", { type: "button", class: "bare" },
      el("bdi", {}, payee || kindOf(entry)), " ", more && el("small", {}, el("bdi", {}, more)))),
    el("td", { class: "when" }, when(entry)),
    el("td", { class: "how" }, pill((!isUndecided(entry) && TONES[stateOf(entry)]) || "wait", statusOf(entry))),
    el("td", { class: "sum" }, sum(entry)),
    hasBalance && el("td", { class: "sum rest soft" }, !isUnpaid(entry) && hideable(entry.balance_sats)));
}

export function entryTable(app, wallet, entries, { hasBalance = false } = {}) {
  const open = (entry) => (entry.payment_id ? app.openPayment(wallet, entry.payment_id) : app.go("entry", { entry }));
  const head = (kind, key) => el("th", { scope: "col", class: kind }, t(key));
  return el("table", { class: "entries" },
    el("thead", {}, el("tr", {},
      head("what", "desk.column.what"), head("when", "desk.column.date"), head("how", "desk.column.status"), head("sum", "desk.column.amount"),
      hasBalance && head("sum rest", "desk.column.balance"))),
    el("tbody", {}, entries.map((entry) => line(entry, open, hasBalance))));
}

export function entry(app, { entry: shown }) {
  const said = (text) => text && el("bdi", {}, visible(text));
  const lead = isUnpaid(shown) ? "unpaid" : isTransfer(shown) ? "transfer" : isByChannel(shown) ? "by-channel" : stateOf(shown) === "confirmed" ? "confirmed" : "unconfirmed";
  return {
    title: kindOf(shown),
    lead: t(`desk.entry.${lead}`),
    back: app.back,
    body: [card(
      amount(shown.unpaid_sats ?? Math.abs(moved(shown)), { sign: signOf(shown), mayHide: true }),
      facts([
        [t("desk.column.status"), statusOf(shown)],
        [t("desk.column.date"), when(shown)],
        [t("desk.entry.name"), said(isToAddress(shown) && shown.name ? payeeOf(shown) : shown.name)],
        [t("desk.entry.note"), said(shown.note)],
        [t("desk.entry.network-fee"), shown.fee_sats > 0 && hideable(shown.fee_sats)],
        [t("desk.entry.approvers"), shown.approvers.length > 0 && said(names(shown.approvers))],
        [t("desk.entry.address"), shown.address && address(visible(shown.address))],
        [t("desk.entry.txid"), shown.txid && el("code", {}, visible(shown.txid))],
      ]))],
  };
}
