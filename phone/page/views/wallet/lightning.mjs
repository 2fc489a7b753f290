// The channel wallets' last payments and invoices.
// Acts go by `wallet`, which this device knows, and name the channel wallet as `holder`.
import { hideableMsat, isHidden } from "../../amounts.mjs";
import { address, button, el, facts, icon } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment, short, visible } from "../../words.mjs";
import { claim, payeeProof } from "../requests/spend.mjs";
import { toneOf } from "./stages.mjs";

const ICONS = { in: "in", out: "out", open: "clock", stopped: "cross" };
const SIGNS = { in: "+", out: "−" };
const INVOICE_TONES = { open: "open", paid: "in", expired: "stopped", cancelled: "stopped" };

export const statusOfInvoice = ({ status }) => (Object.hasOwn(INVOICE_TONES, status) ? status : "open");

export async function anyWallet(app) {
  return app.wallet || (await app.ask({ do: "wallets" })).wallets.find((one) => one.stage === "complete")?.name || "";
}

// Return the last known figures at once, and refresh them in the background.
export async function lightningWallets(app, everyMs) {
  const wallet = await anyWallet(app), ask = (fresh) => app.phone.act("lightning", { wallet, fresh });
  const { wallets } = await ask(false).catch(() => ({ wallets: [] }));
  app.chores.every(everyMs, "lightning", () => ask(true));
  return wallets.map((one) => ({ ...one, wallet }));
}

function feeOf(one, tone) {
  if (one.fee_msat !== null && tone === "out") return hideableMsat(one.fee_msat);
  return tone !== "stopped" && t("lightning.fee.most", { amount: hideableMsat(one.max_fee_msat) });
}

export const feeFacts = (one, tone) => facts([[t("lightning.fee"), feeOf(one, tone)]]);

export const invoiceLines = (one, tone) => [
  claim("offer.issuer", one.issuer), one.words !== one.note && claim("spend.invoice-says", one.words), address(one.to), payeeProof(one, one.address), feeFacts(one, tone),
];

const sourceOf = (one) => (one.offer_id ? t("offer.short", { id: short(one.offer_id) }) : one.address && t("source.claimed", { name: visible(one.address) }));

export function lightningButtons(app, { wallet, holder }) {
  const { send = app.state.role === "node" } = app.state.may ?? {};
  return send && el("div", { class: "side-by-side" },
    button(t("lightning.pay"), () => app.go("send", { wallet })),
    button(t("lightning.create"), () => app.go("new-invoice", { wallet, holder }), "no"));
}

function item({ tone, title, msat, status, atMs, source, open }) {
  return el("li", {}, el("button", { type: "button", class: `item ${tone}`, onclick: open },
    el("span", { class: "mark" }, icon(ICONS[tone])),
    el("span", { class: "name" }, el("bdi", {}, visible(title))), " ",
    el(tone === "stopped" ? "s" : "span", { class: "sum" }, `${isHidden() ? "" : (SIGNS[tone] ?? "")}${hideableMsat(msat, tone === "in" ? Math.floor : Math.ceil)}`), " ",
    el("span", { class: "status" }, status), " ",
    el("time", {}, moment(atMs)),
    source && [" ", el("small", { class: "source" }, source)]));
}

export function lightningActivity(app, { wallet, holder, payments, invoices }) {
  const paid = payments.map((one) => ({
    tone: toneOf(one.stage), title: one.note || one.words || t("lightning.payment"), msat: one.amount_msat, atMs: one.created_ms, source: sourceOf(one),
    status: t(`stage.${one.stage}.short`), open: () => app.go("channel-payment", { wallet, holder, id: one.id }),
  }));
  const asked = invoices.map((one) => ({
    tone: INVOICE_TONES[statusOfInvoice(one)], title: one.words || t("lightning.invoice"), msat: one.received_msat || one.amount_msat, atMs: one.paid_ms ?? one.made_ms,
    status: t(`invoice.${statusOfInvoice(one)}.short`), open: () => app.go("invoice", { wallet, holder, hash: one.hash }),
  }));
  const all = [...paid, ...asked].sort((one, other) => other.atMs - one.atMs);
  return all.length > 0 && [el("h2", {}, t("lightning.last")), el("ol", { class: "activity card" }, all.map(item))];
}
