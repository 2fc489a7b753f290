// Balance and history. A phone has no chain backend, so these come from the first device and always show their age.
import { amount, card, el, facts, icon, notice } from "../dom.mjs";
import { ago, grouped, moment, plain, sats, short } from "../words.mjs";

// `waiting` and `asked` come only from a first device of release 3.
export const STATES = {
  queued: "waiting for coins",
  awaiting_approval: "waiting for approval",
  asked: "waiting for approval",
  signed: "signed, not known to be on the network",
  broadcast: "unconfirmed",
  waiting: "unconfirmed",
  confirmed: "confirmed",
  cancelling: "being cancelled",
  cancelled: "cancelled",
  withdrawn: "withdrawn",
  failed: "not paid",
  reverted: "reverted",
};

// Return the cached data at once, and refresh it in the background.
export async function heard(app, wallet, everyMs) {
  const fault = app.chores.every(everyMs, `holdings ${wallet}`, () => app.phone.act("holdings", { wallet, fresh: true }));
  return { ...(await app.phone.act("holdings", { wallet, fresh: false })), fault };
}

export function balance(found) {
  const trouble = found.fault || found.trouble;
  if (!found.at_ms || (found.trouble && !found.height)) {
    return el("p", { class: "soft" }, trouble ? `The balance is not known: ${plain(trouble)}` : "Asking the first device for the balance…");
  }
  const others = [
    ["Reserved by payments", found.reserved_sats],
    ["Unconfirmed", found.unconfirmed_sats],
    ["Frozen", found.frozen_sats],
    ["In swaps", found.in_swaps_sats],
  ].filter(([, sum]) => sum > 0);
  return [
    amount(found.available_sats),
    others.length > 0 && [el("p", { class: "soft to" }, "is available, and besides:"), facts(others.map(([name, sum]) => [name, sats(sum)]))],
    el("small", {}, `As the first device said ${ago(found.at_ms)}, at block ${grouped(found.height)}${found.tip_s ? `, made ${ago(found.tip_s * 1000)}` : ""}.`),
    trouble && notice("wait", `Nothing newer is known: ${plain(trouble)}`),
  ];
}

const details = (app, wallet, id) =>
  id && el("div", { class: "rows" }, el("button", { type: "button", class: "row", onclick: () => app.go("progress", { wallet, id }) }, el("span", {}, "Details"), icon("next")));

const transaction = (app, wallet, one) =>
  el("li", {}, card(
    el("p", { class: "line" }, el("b", { class: one.sats > 0 && "own" }, `${one.sats > 0 ? "+" : "−"}${sats(Math.abs(one.sats))}`), el("time", {}, moment(one.at_s * 1000))),
    one.label && el("p", {}, el("bdi", {}, plain(one.label))),
    el("p", { class: "soft" }, `${STATES[one.state] ?? "not known"}, `, el("code", {}, short(one.txid))),
    details(app, wallet, one.payment_id)));

// Nothing has left the wallet for such a payment, so its amount has no minus sign.
const unsent = (app, wallet, one) =>
  el("li", {}, card(
    el("p", { class: "line" }, el("b", {}, sats(one.sent_sats)), el("time", {}, moment(one.created_ms))),
    (one.note || one.outputs[0]?.name) && el("p", {}, el("bdi", {}, one.note || one.outputs[0].name)),
    el("p", { class: "soft" }, STATES[one.status]),
    details(app, wallet, one.id)));

export async function money(app, { wallet }) {
  const found = await heard(app, wallet, 5_000);
  const items = found.at_ms && [found.payments.map((one) => unsent(app, wallet, one)), found.history.map((one) => transaction(app, wallet, one))].flat();
  return {
    title: `History of “${wallet}”`,
    back: app.home,
    body: [card(balance(found)), items?.length === 0 && el("p", { class: "soft" }, "Nothing has come or gone yet."), el("ol", { class: "list" }, items)],
  };
}
money.live = true;
