// Paying an invoice through channels, and creating one. Python has read each invoice, and checked each receipt.
import { hideableMsat, isHidden, money, moneyMsat } from "../../amounts.mjs";
import { address, button, card, details, el, facts, field, folded, notice, qr, typed } from "../../dom.mjs";
import { copy as toClipboard } from "../../system.mjs";
import { rich, t } from "../../text.mjs";
import { firstDevice, grouped, moment, quoted, until, visible, withoutCommands } from "../../words.mjs";
import { ability, channelWallets, hindrances } from "./channels.mjs";
import { obstacles } from "../settings/devices.mjs";
import { feeFacts, statusOfInvoice } from "./lightning.mjs";
import { withAnyRate } from "./own-rate.mjs";
import { numberCard } from "./payment.mjs";
import { quoteView, typedAmount, unitChoice } from "./send.mjs";
import { claim, payeeProof, payeeTexts } from "../requests/spend.mjs";
import { toneOf } from "./stages.mjs";

const NEW_MS = 600_000;

const large = (text) => el("p", { class: `amount ${text.length > 19 ? "longest" : text.length > 14 ? "long" : ""}` }, el("span", {}, text));
const code = (text) => text && el("code", {}, text);
const claims = ({ address: name, issuer, words, note, description, payee_texts: texts }) => [
  claim("spend.name", name), claim("offer.issuer", issuer), claim("spend.invoice-says", words), note !== words && claim("spend.note", note),
  payeeTexts(texts ?? { description }, words),
];

// Review a transaction for the same bill: a swap for an invoice, or a payment to the address of a link.
const onChain = (app, order) => async () => {
  const found = await withAnyRate((rate) => app.phone.act("draft", Object.assign(order, rate && { rate })));
  await app.go("review", { ...found, order }, { replace: true });
};

// The first device's last answer about each payment and invoice, so that no view waits for it.
const known = new Map();

function followed(app, key, act, args, isOver) {
  const last = known.get(key), fetch = async () => known.set(key, await app.phone.act(act, args));
  return [last, last && isOver(last) ? "" : app.chores.every(2_000, key, fetch)];
}

const loading = (app, fault) => ({ title: t(fault ? "payment.unknown" : "payment.loading"), back: app.back, body: [fault && notice("warn", fault)], acts: [button(t("do.done"), app.home)] });

export function payInvoice(app, one) {
  const pay = async () => {
    const { holder, payment } = await app.phone.act("pay", { spend: one.spend, secret: await app.passkey() });
    app.chores.reset();
    history.replaceState({ name: "home", args: {} }, ""); // going back must not offer it again
    await app.go("channel-payment", { wallet: one.wallet, holder, id: payment });
  };
  return {
    title: t(one.offer_id ? "pay-offer.title" : "pay-invoice.title"),
    lead: t("pay-invoice.lead"),
    back: app.back,
    body: [
      one.after && notice("warn", t("source.second")),
      one.is_held && !one.after && notice("warn", t("source.forgotten", { first: firstDevice() })),
      (one.offer_id || one.address) && Date.now() - one.made_ms > NEW_MS && notice("warn", t("source.old", { time: moment(one.made_ms) })),
      one.price && notice("info", t("offer.price", { price: one.price })),
      card(large(moneyMsat(one.amount_msat)), el("div", { class: "claims" }, claims(one)), address(one.to), payeeProof(one)),
      one.address && notice("warn", t("source.unproven", { first: firstDevice() })),
      card(facts([
        [t("lightning.fee"), t("lightning.fee.expected", { amount: moneyMsat(one.fee_msat) })],
        [t("lightning.fee.cap"), moneyMsat(one.max_fee_msat)],
        [t("lightning.total.most"), moneyMsat(one.amount_msat + one.max_fee_msat)],
      ])),
      notice("info", t("pay-invoice.rules", { name: quoted(one.holder) })),
      details(el("p", { class: "soft" }, t("pay-invoice.checked", { first: firstDevice() })), facts([[t("lightning.hash"), code(one.hash)]])),
    ],
    acts: [button(t("pay-invoice.confirm"), pay, "yes key"), one.hasAddress && button(t("source.on-chain"), onChain(app, one.order), "no"), button(t("do.cancel"), app.home, "no")],
  };
}

// Each invoice of an offer or an address is new, so only the owner can tell a second payment from a repeat.
export function paidSource(app, { earlier, to, order, wallet, hasAddress }) {
  const { holder, id, may_repeat: mayRepeat } = earlier, isByChannel = Boolean(earlier.invoice);
  const open = () => app.go(isByChannel ? "channel-payment" : "payment", { wallet, holder, id }, { replace: true });
  const again = async () => app.go(...await quoteView(app, order, { hasAddress, after: id }), { replace: true });
  return {
    title: t("repeat.title"),
    lead: t(mayRepeat ? "source.repeat" : "source.repeat.open"),
    back: app.back,
    body: [card(
      large(money(earlier.amount_sats)),
      to.startsWith("offer:") ? address(to) : claim("spend.name", to),
      facts([[t("repeat.started"), moment(earlier.created_ms)], [t("spend.wallet"), visible(holder)]]))],
    acts: [(isByChannel || holder === wallet) && button(t("repeat.show"), open), mayRepeat && button(t("repeat.again"), again, "no")],
  };
}

export function noChannel(app, { why, order, hasAddress }) {
  return {
    title: t("no-channel.title"),
    back: app.back,
    body: [notice("warn", why), el("p", {}, t(hasAddress ? "no-channel.address" : "no-channel.lead", { name: quoted(order.wallet) }))],
    acts: [button(t(hasAddress ? "source.on-chain" : "no-channel.swap"), onChain(app, order)), button(t("do.cancel"), app.home, "no")],
  };
}

export async function channelPayment(app, { wallet, holder, id }) {
  const [one, fault] = followed(app, `channel-payment ${id}`, "channel-payment", { wallet, holder, payment: id }, (last) => last.preimage && last.fee_msat !== null);
  if (!one) return loading(app, fault);
  const { stage } = one, tone = toneOf(stage), first = firstDevice(), reason = !one.preimage && withoutCommands(one.explanation);
  return {
    title: t(`stage.${stage}.title`),
    lead: t(`stage.${stage}.lead`, { first }),
    back: app.back,
    body: [
      fault && notice("warn", t("history.old"), " ", fault),
      reason && el("p", { class: "claim" }, rich("lightning.reason", { text: el("bdi", {}, quoted(reason)) })),
      stage === "waiting" && (await obstacles(app)),
      one.number && stage === "waiting" && numberCard(one.number),
      el("section", { class: `card summary ${tone}` }, large(hideableMsat(one.amount_msat)), claims(one), address(one.to), payeeProof(one, one.address), feeFacts(one, tone)),
      el("small", {}, one.preimage ? t("lightning.receipt.checked") : !app.state.desk && t("payment.reported", { first })),
      details(facts([
        [t("payment.receipt"), code(one.preimage)],
        [t("lightning.hash"), code(one.hash)],
        [t("lightning.fee.exact"), one.fee_msat % 1000 > 0 && !isHidden() && t("amount.msat", { number: grouped(one.fee_msat) })],
        [t("repeat.started"), moment(one.created_ms)],
        [t("spend.wallet"), holder],
        [t("payment.id"), code(one.id.slice(0, 12))],
      ])),
    ],
    acts: [button(t("do.done"), app.home)],
  };
}
channelPayment.live = true;
channelPayment.polls = true;

export async function newInvoice(app, { wallet, holder }) {
  const can = ability((await channelWallets(app, 9_000)).find((one) => one.wallet === holder));
  const create = async () => {
    const made = await app.phone.act("make-invoice", { wallet, holder, amount: typedAmount(), note: typed("note") });
    known.set(`invoice ${made.hash}`, made);
    app.chores.reset();
    await app.go("invoice", { wallet, holder, hash: made.hash }, { replace: true });
  };
  return {
    title: t("new-invoice.title"),
    lead: t("new-invoice.lead"),
    back: app.back,
    body: [hindrances(can?.warnings), card(
      field("amount", t("send.amount"), can ? t("new-invoice.most", { amount: hideableMsat(can.receivable_msat, Math.floor) }) : "", { inputmode: "decimal" }, unitChoice()),
      field("note", t("new-invoice.note"), t("new-invoice.note.hint"), { maxlength: 150, autocapitalize: "sentences" }))],
    acts: [button(t("new-invoice.create"), create)],
  };
}

export function invoice(app, { wallet, holder, hash }) {
  const [one, fault] = followed(app, `invoice ${hash}`, "invoice", { wallet, holder, hash }, (last) => last.status === "paid");
  if (!one) return loading(app, fault);
  const status = statusOfInvoice(one), isOpen = status === "open", copied = el("p", { class: "foot", role: "status" });
  const copy = async () => {
    await toClipboard(one.invoice);
    copied.textContent = t("receive.copied");
  };
  const cancel = async () => {
    known.set(`invoice ${hash}`, await app.phone.act("cancel-invoice", { wallet, holder, hash }));
    app.chores.reset();
    await app.again();
  };
  return {
    title: t(`invoice.${status}.title`),
    lead: t(`invoice.${status}.lead`, { length: until(one.expires_ms) }),
    back: app.back,
    body: [
      fault && notice("warn", t("history.old"), " ", fault),
      el("section", { class: isOpen ? "card receiving" : `card summary ${status === "paid" ? "in" : "stopped"}` },
        large(status === "paid" ? `+${moneyMsat(one.received_msat, Math.floor)}` : moneyMsat(one.amount_msat)),
        claim("spend.invoice-says", one.words),
        isOpen && one.qr.length > 0 && qr(one.qr, t("invoice.qr"))),
      folded(t("invoice.text"), address(one.invoice)),
      isOpen && button(t("invoice.cancel"), cancel, "no"),
      el("small", {}, t("invoice.reported", { first: firstDevice() })),
      copied,
    ],
    acts: [isOpen && button(t("invoice.copy"), copy), button(t("do.done"), app.home, isOpen ? "no" : "")],
  };
}
invoice.live = true;
invoice.polls = true;
