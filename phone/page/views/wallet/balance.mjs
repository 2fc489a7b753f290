// The balance. A phone has no chain backend, so it comes from the first device and always shows its age.
import { cycleDisplay, fiat, hideable } from "../../amounts.mjs";
import { amount, command, el, facts, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { ago, day, firstDevice, quoted } from "../../words.mjs";

// Return the cached balance and history at once, and refresh them in the background: often while a payment `isMoving`.
export async function holdings(app, wallet, everyMs) {
  const held = { payments: [], earlier: [], history: [], ...(await app.phone.act("holdings", { wallet, fresh: false })) };
  const isMoving = held.payments.some((one) => one.status === "awaiting_approval") || held.history.some((one) => one.unsent);
  const fetch = () => app.phone.act("holdings", { wallet, fresh: true });
  return { ...held, isMoving, fault: app.chores.every(isMoving ? Math.min(everyMs, 4_000) : everyMs, `holdings ${wallet}`, fetch) };
}

export const isKnown = (held) => Boolean(held.at_ms) && !(held.trouble && !held.height);

// Return the balance, and its parts as [text key, sats, sign]. A payment holds whole coins, and their change returns
// unconfirmed; both count, or a small payment would seem to empty the wallet. Unconfirmed deposits can still vanish.
export function sums(held) {
  const { available_sats: available, reserved_sats: reserved = 0, frozen_sats: frozen = 0, unconfirmed_sats: unconfirmed = 0 } = held;
  const deposits = held.history.filter((one) => one.stage === "incoming").reduce((sum, one) => sum + one.sats, 0);
  const mayLackDeposits = held.left_out > 0 && !held.history.at(-1)?.height;
  const incoming = mayLackDeposits ? unconfirmed : Math.min(unconfirmed, deposits), total = available + reserved + frozen + unconfirmed - incoming;
  const forChannels = held.channel_reserve_sats ?? 0;
  const parts = [
    ["balance.reserved", reserved - forChannels], ["balance.channel-reserve", forChannels],
    ["balance.confirming", unconfirmed - incoming], ["balance.frozen", frozen],
    ["balance.incoming", incoming, "+"], ["balance.in-swaps", held.in_swaps_sats],
  ].filter(([, sats]) => sats > 0);
  return { total, parts: total === available ? parts : [["balance.available", available], ...parts] };
}

// Return a warning for each recovery leaf that can spend coins now, or within 30 days.
export function leafWarnings(held) {
  return (held?.leaf_warnings ?? []).map(({ leaf, sats, open_sats: open, opens_time: time, is_relative: isRelative, commands }) => {
    const words = { leaf: quoted(leaf), amount: hideable(open || sats), day: day(time * 1000) };
    return notice(open ? "bad" : "warn",
      el("b", {}, t(open ? "balance.leaf.open" : "balance.leaf.opening", words)), " ",
      t(isRelative ? "balance.leaf.refresh" : "balance.leaf.move"), command(commands.join("\n")));
  });
}

export function balance(app, held, price) {
  if (!isKnown(held)) {
    return el("p", { class: "balance soft" }, t(held.fault || held.trouble ? "balance.unknown" : "balance.asking", { first: firstDevice() }));
  }
  const { total, parts } = sums(held);
  const value = fiat(total, price);
  return el("section", { class: "balance" },
    el("button", { type: "button", class: "switch", title: t("balance.switch"), onclick: () => { cycleDisplay(); app.again(); } }, amount(total, { mayHide: true })),
    value && el("small", {}, value),
    el("small", {}, t("balance.age", { ago: ago(held.at_ms), first: firstDevice() })),
    facts(parts.map(([key, sats, sign = ""]) => [t(key), `${sign}${hideable(sats)}`])));
}
