// The balance. A phone has no chain backend, so it comes from the first device and always shows its age.
import { cycleDisplay, fiat, hideable } from "../amounts.mjs";
import { amount, el, facts } from "../dom.mjs";
import { t } from "../text.mjs";
import { ago, firstDevice } from "../words.mjs";

// Return the cached balance and history at once, and refresh them in the background.
export async function holdings(app, wallet, everyMs) {
  const fault = app.chores.every(everyMs, `holdings ${wallet}`, () => app.phone.act("holdings", { wallet, fresh: true }));
  return { payments: [], history: [], ...(await app.phone.act("holdings", { wallet, fresh: false })), fault };
}

export const isKnown = (held) => Boolean(held.at_ms) && !(held.trouble && !held.height);

// A waiting payment reserves whole coins, so the balance counts those too. Unconfirmed deposits can still vanish.
export function balance(app, held, price) {
  if (!isKnown(held)) {
    return el("p", { class: "balance soft" }, t(held.fault || held.trouble ? "balance.unknown" : "balance.asking", { first: firstDevice() }));
  }
  const { available_sats: available, reserved_sats: reserved = 0, frozen_sats: frozen = 0 } = held, total = available + reserved + frozen;
  const parts = [
    ["balance.available", total !== available && hideable(available)],
    ["balance.reserved", reserved > 0 && hideable(reserved)],
    ["balance.frozen", frozen > 0 && hideable(frozen)],
    ["balance.incoming", held.unconfirmed_sats > 0 && `+${hideable(held.unconfirmed_sats)}`],
    ["balance.in-swaps", held.in_swaps_sats > 0 && hideable(held.in_swaps_sats)],
  ];
  const value = fiat(total, price);
  return el("section", { class: "balance" },
    el("button", { type: "button", class: "switch", title: t("balance.switch"), onclick: () => { cycleDisplay(); app.again(); } }, amount(total, { mayHide: true })),
    value && el("small", {}, value),
    el("small", {}, t("balance.age", { ago: ago(held.at_ms), first: firstDevice() })),
    facts(parts.map(([key, text]) => [t(key), text])));
}
