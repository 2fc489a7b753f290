// The form for a payment. Python reads the payee and the amount; this only passes the texts on.
import { hideable, unit } from "../../amounts.mjs";
import { button, card, el, field, folded, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { scan } from "../../scan.mjs";
import { paste } from "../../system.mjs";
import { t } from "../../text.mjs";
import { ago, inBtc, visible } from "../../words.mjs";
import { isKnown } from "./balance.mjs";
import { hasChannels } from "./channels.mjs";
import { chosenDays, expiryChoice } from "./expiry.mjs";
import { withAnyRate } from "./own-rate.mjs";
import { sendAgain } from "./replace.mjs";
import { isStuck } from "./review.mjs";

const input = (id) => document.getElementById(id);

export const unitChoice = (chosen = unit()) =>
  el("select", { id: "unit", "aria-label": t("send.unit") }, ["sat", "btc"].map((one) => el("option", { value: one, selected: one === chosen }, t(`unit.${one}`))));

// The amount as Python reads it. A unit that the owner typed is kept.
export const typedAmount = () => (typed("amount") && !/\p{L}/u.test(typed("amount")) ? `${typed("amount")} ${typed("unit")}` : typed("amount"));

const inUnit = (sats, chosen) => (chosen === "btc" ? inBtc(sats) : String(sats));
const inTypedUnit = (sats) => inUnit(sats, typed("unit"));

// Fill a field from the payee, unless the owner typed into it. That also clears what an earlier payee filled in.
function suggest(id, text) {
  const { value, dataset } = input(id);
  if (!value || value === dataset.suggested) input(id).value = dataset.suggested = text;
}

// What was filled in is remembered for the way back from the review, or the next payee would inherit it.
const suggestions = () => Object.fromEntries(["amount", "name", "note"].map((id) => [id, input(id).dataset.suggested]));

// `name` is that of a known payee. A link's label is not filled in, because the field is saved as the owner's own word.
async function readPayee(app, wallet, name = "") {
  const to = typed("to"), fill = (found) => Object.entries(found).forEach(([id, text]) => suggest(id, text));
  fill({ amount: "", name: "", note: "" });
  const found = to && (await app.phone.act("read-payee", { wallet, to }));
  if (!found || !input("to") || typed("to") !== to) return;
  fill({ amount: found.sats && !found.is_invoice ? inTypedUnit(found.sats) : "", name, note: found.note ?? "" });
}

async function pasted() {
  const text = await paste();
  if (!text) throw new Failure(t("send.no-paste"), { field: "to" });
  return text.trim();
}

const abridged = (to) => `${to.slice(0, 8)}…${to.slice(-8)}`;

// Only what this device itself has stored can be forgotten here.
export function forgetButton(app, wallet, { to, name, last_ms: paidMs, named_by: namer, rules }, done) {
  const isOwnLabel = namer === "first-device" && app.state.has_client && rules !== "listed";
  if (!paidMs && !isOwnLabel) return false;
  const made = button(t("send.forget"), async () => { await app.phone.act("forget-payee", { wallet, to }); await done(made); }, "quiet small");
  made.ariaLabel = t("send.forget.whom", { name: visible(name) || to });
  return made;
}

// Continue waits for this, or a quick tap would lose a link's message. It also reports any error.
let reading;

function payeeCard(app, { wallet, to }, known) {
  const take = (get, name) => async () => {
    input("to").value = (await get()) || typed("to");
    await readPayee(app, wallet, name);
  };
  const oninput = () => { reading = readPayee(app, wallet).catch(() => {}); };
  const choose = (one) => button([el("bdi", {}, visible(one.name)), " ", el("small", {}, abridged(one.to))], async () => {
    document.querySelector(".known").closest("details").open = false;
    await take(() => one.to, one.name)();
  }, "quiet known");
  const dropRow = ({ parentElement: row }) => {
    const fold = row.closest("details");
    row.remove();
    const count = fold.querySelectorAll(".known").length;
    if (count) fold.querySelector("summary").textContent = t("send.known", { count });
    else fold.remove();
  };
  const knownRow = (one) => el("div", { class: "pair" }, choose(one), forgetButton(app, wallet, one, dropRow));
  return card(
    field("to", t("send.to"), "", { value: to, placeholder: t(app.state.desk ? "desk.send.to.hint" : "send.to.hint"), oninput }),
    el("div", { class: "side-by-side" }, button(t("send.paste"), take(pasted), "quiet small"), button(t("send.scan"), take(scan), "quiet small")),
    known.length > 0 && folded(t("send.known", { count: known.length }), known.map(knownRow)));
}

// Max holds as long as the field shows what it wrote.
const isMax = () => input("amount").dataset.max === typedAmount();

const isHeld = (held) => held.reserved_sats > (held.channel_reserve_sats ?? 0) || held.unconfirmed_sats > 0;

const FRESH_MS = 60_000;

function available(held) {
  if (!isKnown(held)) return "";
  return t(Date.now() - held.at_ms > FRESH_MS ? "send.available.old" : "send.available", { amount: hideable(held.available_sats), ago: ago(held.at_ms) });
}

// The form is never redrawn under the owner's hands, so this follows `held` when `refreshed` resolves.
function amountCard(form, held, refreshed) {
  const hint = () => { input("amount-hint").textContent = isMax() ? t("send.max.hint") : available(held); };
  const max = () => {
    input("amount").value = inTypedUnit(held.available_sats);
    input("amount").dataset.max = typedAmount();
    hint();
  };
  const props = { inputmode: "decimal", value: form.amount, "data-max": form.max, "data-suggested": form.suggested?.amount, oninput: hint };
  const units = unitChoice(form.unit);
  units.addEventListener("change", () => {
    const { value, dataset } = input("amount");
    if (value && (value === dataset.suggested || dataset.max?.startsWith(`${value} `))) input("amount").value = "";
    hint();
  });
  const maxButton = button(t("send.max"), max, "quiet small");
  const made = field("amount", t("send.amount"), form.max ? t("send.max.hint") : available(held), props, [units, held.available_sats > 0 && maxButton]);
  refreshed.then(() => {
    if (!made.isConnected) return;
    if (held.available_sats > 0) units.after(maxButton);
    else maxButton.remove();
    if (isMax()) max();
    else hint();
  });
  return card(made);
}

// A transaction would be wrong after these, or would fail in the same way.
const FINAL = [
  "already-paid", "invoice-already-paid", "invoice-already-funded", "invoice-expired", "invalid-invoice", "invalid-amount", "invalid-note", "draft-mismatch",
  "named-in-paid-link", "perhaps-paid", "refused-before",
];

// The first device drafts no payment to the address of a link that was refused over Lightning. A draft stores nothing.
const wasRefused = (app, order) => app.phone.act("draft", order).then(() => false, (error) => error.code === "refused-before");

// Return the view and its arguments for a payment through channels. `after` is the equal payment that it may follow.
export async function quoteView(app, order, { hasAddress, after }) {
  const { wallet, to, note, amount } = order, found = await app.phone.act("quote-invoice", { wallet, to, note, amount, after });
  const isRefused = hasAddress && !found.earlier && await wasRefused(app, order);
  return [found.earlier ? "paid-source" : "pay-invoice", { ...found, wallet, order, hasAddress: hasAddress && !isRefused, after }];
}

// The same for an order that channels might pay, or undefined for any other.
async function byChannel(app, order) {
  const payee = await app.phone.act("read-payee", { wallet: order.wallet, to: order.to }), hasAddress = payee.has_offer;
  if (payee.is_source || payee.is_blinded || (payee.is_invoice && !payee.sats)) {
    if (order.everything) throw new Failure(t("source.no-max"), { field: "amount" });
    return quoteView(app, order, {});
  }
  if (!hasChannels() || order.everything || !(hasAddress || (payee.is_invoice && !order.amount))) return undefined;
  try {
    return await quoteView(app, order, { hasAddress });
  } catch (error) {
    if (FINAL.includes(error.code) && error.problem !== "payee") throw error;
    return ["no-channel", { why: error.message, order, hasAddress }];
  }
}

// Return the form for a link from another app. Reading it uses no network, and Continue reports what is wrong with it.
async function withLink(app, form) {
  const found = await app.phone.act("read-payee", { wallet: form.wallet, to: form.to }).catch(() => ({}));
  const suggested = { amount: found.sats && !found.is_invoice ? inUnit(found.sats, unit()) : "", note: found.note ?? "" };
  return { ...form, ...suggested, suggested };
}

export async function send(app, given) {
  const form = given.isIncoming ? await withLink(app, given) : given;
  const { wallet } = form, funds = (fresh) => app.phone.act("holdings", { wallet, fresh });
  const [held, { payees }] = await Promise.all([funds(false), app.phone.act("payees", { wallet })]);
  // Without an answer the form shows the balance's age, and Continue reports the error.
  const refreshed = funds(true).then((fresh) => Object.assign(held, fresh), () => {});
  const draft = async () => {
    if (!typed("to")) throw new Failure(t("send.to.empty"), { field: "to" });
    await reading;
    const texts = Object.fromEntries(["to", "amount", "unit", "name", "note"].map((id) => [id, typed(id)])), everything = isMax();
    const order = { wallet, to: texts.to, amount: everything ? "" : typedAmount(), everything, within: 6, name: texts.name, note: texts.note };
    const kept = { wallet, ...texts, max: everything && typedAmount(), suggested: suggestions() };
    if (app.state.desk) order.days = kept.days = chosenDays();
    const other = await byChannel(app, order);
    const found = other ?? await withAnyRate((rate) => app.phone.act("draft", Object.assign(order, rate && { rate }))).catch((error) => {
      throw error.code === "insufficient-funds" && isHeld(held) ? new Failure(t("send.held"), { field: "amount" }) : error;
    });
    history.replaceState({ name: "send", args: kept }, "");
    if (other) return app.go(...other);
    return (await isStuck(app, found)) ? sendAgain(app, found.earlier.id, found.txid, order) : app.go("review", { ...found, order });
  };
  return {
    title: t("send.title", { wallet }),
    back: app.home,
    body: [
      form.isIncoming && notice("info", t("link.payment.filled")),
      payeeCard(app, form, payees),
      amountCard(form, held, refreshed),
      card(
        field("name", t("send.name"), t("send.name.hint"), { value: form.name, "data-suggested": form.suggested?.name, maxlength: 100, autocapitalize: "words" }),
        field("note", t("send.note"), t("send.note.hint"), { value: form.note, "data-suggested": form.suggested?.note, maxlength: 200, autocapitalize: "sentences" }),
        app.state.desk && expiryChoice(form.days)),
    ],
    acts: [button(t("do.continue"), draft)],
  };
}
