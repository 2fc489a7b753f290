// The parts of a transaction that this device has parsed itself: payees, fee, change and warnings.
import { money, moneyMsat } from "../../amounts.mjs";
import { amount, el, icon, notice } from "../../dom.mjs";
import { locale, rich, t } from "../../text.mjs";
import { grouped, length, moment, plain, quoted, until } from "../../words.mjs";
import { lockWarning } from "./lock-time.mjs";
import { payeeLines, payeeList } from "./who.mjs";

// A text that nobody has checked. `key` names a catalogue entry with the placeholder {text}.
export const claim = (key, text) => text && el("p", { class: "claim" }, rich(key, { text: el("bdi", {}, quoted(text)) }));

// What an LNURL's server has sent. `words` is the invoice's own description. The link is only text.
export const payeeTexts = (texts, words) => texts && [
  texts.description !== words && claim("spend.invoice-says", texts.description),
  claim("spend.payee-message", texts.message),
  claim("spend.payee-link", texts.url),
];

// The amount and each payee. `about` has the other texts of `source`, who gave the payees' names.
export function payees({ payments, sent_sats: sent }, about, source) {
  if (payments.length === 0) return [el("p", { class: "amount" }, t("spend.nobody")), el("p", {}, t("spend.nobody.lead")), about];
  if (payments.length === 1) return [amount(sent), payeeLines(payments[0], { source, claims: about })];
  return [amount(sent), payeeList(payments, { source }), el("div", { class: "claims" }, about)];
}

export function feeRows({ fee_sats: fee, sent_sats: sent, invoices, channel_payment: ordered }) {
  if (ordered) return [[t("lightning.fee"), t("lightning.fee.most", { amount: moneyMsat(ordered.max_fee_msat) })]];
  const share = new Intl.NumberFormat(locale, { style: "percent", maximumFractionDigits: 0 }).format(fee / sent);
  return [
    ...(invoices ?? []).map((one) => [t("spend.provider-fee"), t("spend.included", { amount: money(one.provider_fee_sats) })]),
    [t("spend.fee"), sent && fee * 100 >= sent ? t("spend.fee-share", { amount: money(fee), share }) : money(fee)],
  ];
}

export const totalRow = (one) => [t(one.channel_payment ? "lightning.total.most" : "spend.total"), money(one.sent_sats + one.fee_sats)];

// The labels come from the first device. This device has counted the coins itself.
export function coinRows({ coins, labels = [], more_labels: more }) {
  const named = labels.map((label, at) => [at > 0 && ", ", el("bdi", {}, quoted(label))]);
  return [
    [t("spend.coins"), coins > 0 && grouped(coins)],
    [t("spend.labels"), labels.length > 0 && el("span", {}, named, more > 0 && ` ${t("spend.labels.more", { count: more })}`)],
  ];
}

export const detailRows = (one) => [
  [t("spend.change"), one.change_sats > 0 && [money(one.change_sats), el("span", { class: "own" }, icon("check"), t("spend.change.verified"))]],
  ...(one.invoices ?? []).flatMap((invoice) => [
    [t("spend.invoice"), money(invoice.amount_sats)],
    [t("spend.refund"), t("spend.refund.from", { height: grouped(invoice.refund_height) })],
  ]),
  [t("lightning.way"), one.channel_payment && t("lightning.way.channels")],
  [t("spend.wallet"), one.wallet],
];

export const invoicesOf = (one) => (one.channel_payment ? [one.channel_payment] : one.invoices ?? []);

export const invoiceClaims = (one) => invoicesOf(one).map((invoice) => [claim("offer.issuer", invoice.issuer), claim("spend.invoice-says", invoice.words)]);

// What this device has proven of an invoice's payee. `name` is what somebody else calls it, such as a Lightning address.
export function payeeProof(invoice, name) {
  const keys = invoice.offer_id ? ["proof.offer"] : [invoice.is_blinded ? "proof.blinded" : name && "proof.node", name && "proof.name", invoice.is_amount_chosen && "proof.amount-chosen"];
  return keys.some(Boolean) && el("small", { class: name && "of-name" }, keys.filter(Boolean).map((key) => t(key)).join(" "));
}

export const requestProof = (one) => invoicesOf(one).length === 1 && one.payments.length === 1 && payeeProof(invoicesOf(one)[0], one.payments[0].unverified_name);

function warningLines(one) {
  const { unusual_fee: fee, locked, replaces } = one;
  return [
    fee && t(`spend.warn.fee-${fee}`),
    lockWarning(one),
    locked?.until_ms > Date.now() && t("spend.warn.until-time", { time: moment(locked.until_ms), length: until(locked.until_ms) }),
    locked?.coin_blocks && t("spend.warn.coin-age", { length: length(locked.coin_blocks * 600_000) }),
    locked?.coin_s && t("spend.warn.coin-age", { length: length(locked.coin_s * 1000) }),
    ...(replaces ?? []).map((earlier) => t("spend.warn.replaces", { amount: money(earlier.leaving_sats - earlier.fee_sats), fee: money(earlier.fee_sats) })),
  ].filter(Boolean);
}

const PRECEDENTS = ["elsewhere", "refused", "removed", "repeat"];

// The short form of the warnings about earlier requests, for a row or a banner.
export const precedents = (one) => [...new Set(one.warning_kinds)].filter((kind) => PRECEDENTS.includes(kind)).map((kind) => t(`spend.precedent.${kind}`));

// Those about earlier requests come first. If the node has another that this page cannot word, all are in its own words.
export function warnings(one) {
  const all = one.warnings ?? [], isEarlier = (line) => PRECEDENTS.includes(one.warning_kinds?.[all.indexOf(line)]);
  // The view of a proof words its caution itself.
  const others = all.filter((line, at) => !isEarlier(line) && one.warning_kinds?.[at] !== "proof"), worded = warningLines(one);
  const earlier = all.filter(isEarlier).map((line) => line.split(/(?=: )/)).map(([label, ...rest]) => [el("b", {}, label), plain(rest.join(""))]);
  const lines = [...earlier, ...(worded.length < others.length ? others.map(plain) : worded)];
  return lines.length > 0 && notice("bad", lines.map((line) => el("p", {}, line)));
}
