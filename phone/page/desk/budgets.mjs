// What is left of this device's part of each limit over time.
import { button, card, el } from "../dom.mjs";
import { svg } from "../icons.mjs";
import { t } from "../text.mjs";
import { periodOf, quantity, tierTitle } from "../views/rules/limit-words.mjs";
import { asker, visible } from "../words.mjs";

const MOST = 4;

function item({ tier, limit, usage: { whose, left, exhausted } }) {
  const shown = (number) => quantity({ ...limit, mayHide: true }, number);
  return el("li", { class: (exhausted || left < limit.part / 5) && "spent" },
    el("p", { class: "line" }, el("span", {}, tierTitle(tier.name)), el("small", {}, t(`desk.budget.${limit.measure}`, { period: periodOf(limit) }), whose && [" · ", el("bdi", {}, visible(asker(whose)))])),
    svg("svg", { viewBox: "0 0 100 1", preserveAspectRatio: "none", "aria-hidden": "true" }, svg("rect", { width: (100 * left) / Math.max(1, limit.part), height: 1 })),
    el("small", {}, t("desk.budget.left", { left: shown(left), part: shown(limit.part) })));
}

export async function budgetsCard(app) {
  const { wallet } = app, found = await app.ask({ do: "limits", wallet }).catch(() => undefined); // the node may be stopped
  const all = found?.tiers.flatMap((tier) => tier.limits.flatMap((limit) => limit.usage.map((usage) => ({ tier, limit, usage }))));
  const shown = all?.filter(({ limit, usage }) => limit.measure !== "fees" || usage.left < limit.part / 5);
  return found && card(
    el("div", { class: "line" }, el("h2", {}, t("desk.budgets")), button(t("desk.nav.limits"), () => app.go("limits", { wallet }), "link small")),
    shown.length ? [el("ul", { class: "budgets" }, shown.slice(0, MOST).map(item)), el("small", {}, t("desk.budgets.part"))] : el("p", { class: "soft" }, t("desk.budgets.none")));
}
