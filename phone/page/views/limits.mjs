// This device's remaining budgets and its grants.
import { address, button, card, el, facts, notice } from "../dom.mjs";
import { day, grouped, length, moment, plain, sats } from "../words.mjs";
import { clock } from "./clock.mjs";

const WHAT = { sum: "Leaves", count: "Payments", fees: "Fees", recipients: "Payees" };
const shown = (one, number) => (["sum", "fees"].includes(one.measure) ? sats(number) : grouped(number));

function bar(one) {
  const label = `${WHAT[one.measure]} in ${plain(one.window)}${one.whose ? `, ${plain(one.whose)}` : ""}`;
  const back = one.more_in_ms !== null && (one.used || one.exhausted) && `More in ${length(one.more_in_ms)}`;
  return el("li", {},
    el("p", { class: "line" }, el("b", {}, label), one.tier && el("span", { class: "soft" }, one.tier)),
    el("meter", { min: 0, max: one.part, value: one.left, low: one.part / 5, "aria-label": `${label}: left` }),
    el("p", { class: "line soft" }, `${shown(one, one.left)} of ${shown(one, one.part)} left`, el("span", {}, back || "")));
}

function grant(app, one) {
  return card(
    el("p", { class: "line" }, el("b", {}, sats(one.here?.left_sats ?? one.sum_sats)), el("span", { class: "soft" }, "left")),
    address(one.to ?? `script:${one.script}`),
    facts([["Granted", sats(one.sum_sats)], ["Until", one.expired ? "it is over" : day(one.until_ms)], ["Payments left", one.here && grouped(one.here.left_payments)]]),
    button("End this grant", async () => { await app.ask({ do: "end-grant", id: one.id }); await app.again(); }, "no"));
}

// There are several if this device's policy does not tell the set-up or the spare.
function upgrade(app, wallet, upgrades) {
  const hasSpares = (one) => upgrades.some((other) => other !== one && other.set_up === one.set_up);
  const label = (one) => (upgrades.length === 1 ? "Review the upgrade" : `Review it for a ${one.set_up} set-up${hasSpares(one) ? ` whose spare is ${one.spare}` : ""}`);
  const dropped = [...new Set(upgrades.flatMap((one) => one.dropped))];
  return card(
    el("h2", {}, "A newer policy is available"),
    el("p", {}, "It has smaller fee budgets, and asks you in a fee spike instead of refusing. Your payees are kept."),
    dropped.length > 0 && notice("wait", `It would drop these rules of yours: ${dropped.join("; ")}`),
    upgrades.map((one) => button(label(one), () => app.go("change", { wallet, text: one.text }), "quiet")));
}

export async function limits(app, { wallet }) {
  const [{ wallets }, { grants }] = await Promise.all([app.ask({ do: "budgets", wallet }), app.ask({ do: "grants" })]);
  const [found] = wallets;
  const { upgrades } = await app.phone.act("upgrades", { wallet });

  const own = grants.filter((one) => one.wallet === wallet);
  return {
    title: "Limits and grants",
    lead: found.budgets.length ? `This device's part of what may leave “${wallet}”, in its own count.` : "The policy here has no limit over time.",
    back: app.back,
    body: [
      await clock(app, "Limits refill once the time on this device is confirmed."),
      upgrades.length > 0 && upgrade(app, wallet, upgrades),
      found.budgets.length > 0 && card(el("ul", { class: "bars" }, found.budgets.map(bar))),
      el("h2", {}, own.length ? "Grants" : "Nothing is granted to anybody"),
      own.map((one) => grant(app, one)),
    ],
  };
}
limits.live = true;
