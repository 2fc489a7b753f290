// Balance and history. A phone has no chain backend, so these come from the first device and always show their age.
import { amount, card, el, notice } from "../dom.mjs";
import { ago, grouped, moment, plain, sats, short } from "../words.mjs";

const STATES = {
  confirmed: "confirmed",
  waiting: "unconfirmed",
  signed: "signed, not yet broadcast",
  asked: "waiting for approval",
  failed: "not paid",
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
  return [
    amount(found.ready_sats),
    found.waiting_sats > 0 && el("p", {}, `${sats(found.waiting_sats)} more is waiting for confirmations.`),
    el("small", {}, `As the first device said ${ago(found.at_ms)}, at block ${grouped(found.height)}${found.tip_s ? `, made ${ago(found.tip_s * 1000)}` : ""}.`),
    trouble && notice("wait", `Nothing newer is known: ${plain(trouble)}`),
  ];
}

const item = (one) =>
  el("li", {}, card(
    el("p", { class: "line" }, el("b", { class: one.sats > 0 && "own" }, `${one.sats > 0 ? "+" : "−"}${sats(Math.abs(one.sats))}`), el("time", {}, moment(one.at_s * 1000))),
    one.words && el("p", {}, plain(one.words)),
    el("p", { class: "soft" }, `${STATES[one.state] ?? "not known"}, `, el("code", {}, short(one.txid)))));

export async function money(app, { wallet }) {
  const found = await heard(app, wallet, 5_000);
  return {
    title: `History of “${wallet}”`,
    back: app.home,
    body: [card(balance(found)), found.history?.length === 0 && el("p", { class: "soft" }, "Nothing has come or gone yet."), el("ol", { class: "list" }, found.history?.map(item))],
  };
}
money.live = true;
