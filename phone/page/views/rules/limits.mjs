// The limits of each kind of payment with this device's part of them, the form that edits them, and the grants.
import { unit } from "../../amounts.mjs";
import { button, card, el, facts, field, folded, notice, row, rows, showFailure, typed } from "../../dom.mjs";
import { failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { asker, grouped, inBtc, remaining } from "../../words.mjs";
import { clock } from "../settings/clock.mjs";
import { grantList } from "./grants.mjs";
import { actionWords, figureLabel, figureOf, labelOf, quantity, tierTitle } from "./limit-words.mjs";
import { amountList, warningList } from "./payee-proposal.mjs";
import { endedByTightening, waitingChanges } from "./proposal.mjs";
import { bullets, technical } from "../technical.mjs";

function usage(limit, { whose, left, exhausted, more_in_ms: more }) {
  const text = t("limits.left", { left: quantity(limit, left) });
  return el("div", { class: "usage" },
    whose && el("bdi", {}, asker(whose)),
    el("meter", { min: 0, max: limit.part, value: left, low: limit.part / 5, "aria-label": text }),
    el("p", { class: "line soft" }, el("span", {}, text), more !== null && el("span", {}, t("limits.more", { length: remaining(more) }))),
    exhausted && el("p", { class: "soft" }, t("limits.exhausted")));
}

const shown = (limit) => el("div", { class: "limit" },
  facts([[figureLabel(limit), el("b", {}, quantity(limit, figureOf(limit)))]]),
  limit.usage.map((one) => usage(limit, one)));

const heading = (tier) => [
  el("h2", {}, tierTitle(tier.name)),
  tier.payees && el("p", { class: "soft under" }, t(`limits.to.${tier.payees}`)),
];

// What happens within and above a tier's limits.
function outcomes(app, tier) {
  const set = tier.limits.filter((limit) => limit.limit !== null), refusing = set.filter((limit) => limit.refuses);
  const says = (key, ...text) => el("p", {}, el("b", {}, t(key)), " ", ...text);
  const within = tier.action && actionWords(app, tier.action);
  if (!set.length) return says("limits.any", within);
  if (refusing.length === set.length) return [within && says("limits.within", within), says("limits.above", t("limits.does.refuse"))];
  const above = actionWords(app, tier.above);
  return [
    above === within ? says("limits.either", within)
      : [says("limits.within", within), says("limits.above", above, !tier.is_above_certain && [" ", t("limits.above.unless")])],
    refusing.map((limit) => el("p", {}, t("limits.above.one", { limit: quantity(limit, figureOf(limit)) }))),
  ];
}

const isDivided = (limit) => limit.part !== null && limit.part < limit.limit;
const isShared = (tier) => tier.limits.some(isDivided);

const wholeWallet = ({ t: needed, n, evil }, tier) => folded(t("limits.whole"),
  facts(tier.limits.filter(isDivided).map((limit) => [labelOf(limit), quantity(limit, limit.limit)])),
  el("p", {}, t(evil ? "limits.why.stolen" : "limits.why.shared", { t: needed, n, count: evil })), el("p", {}, t("limits.why.counts")));

// A limit on fees is folded away until it is nearly used up.
const isMinor = (limit) => limit.measure === "fees" && limit.usage.every(({ left }) => left > limit.part / 5);

export const tierCard = (app, found, tier) => card(
  heading(tier),
  tier.limits.filter((limit) => !isMinor(limit)).map(shown),
  outcomes(app, tier),
  tier.has_more && el("p", { class: "soft" }, t("limits.has-more")),
  tier.base && el("p", { class: "soft" }, t("limits.base", { name: tier.base })),
  el("div", { class: "folds" },
    isShared(tier) && wholeWallet(found, tier),
    tier.limits.some(isMinor) && folded(t("limits.fees"), tier.limits.filter(isMinor).map(shown))));

export const isSet = (tier) => tier.name || tier.limits.some((limit) => limit.limit !== null);

// There are several if this device's policy does not tell the set-up or the spare.
export function upgradeCard(app, wallet, upgrades) {
  const hasSpares = (one) => upgrades.some((other) => other !== one && other.set_up === one.set_up);
  const label = (one) => t(upgrades.length === 1 ? "limits.upgrade.review" : `limits.upgrade.${hasSpares(one) ? "spare" : "set-up"}`, { kind: one.set_up, name: one.spare });
  const dropped = [...new Set(upgrades.flatMap((one) => one.dropped))];
  return card(
    el("h2", {}, t("limits.upgrade")),
    el("p", {}, t("limits.upgrade.text")),
    dropped.length > 0 && notice("wait", el("p", {}, t("limits.upgrade.drops")), bullets(dropped.map(technical))),
    upgrades.map((one) => button(label(one), () => app.go("change", { wallet, text: one.text }), "quiet")));
}

const onlyReported = (tier) => ({ ...tier, limits: tier.limits.map((limit) => ({ ...limit, mayHide: true })) });

export async function limits(app, { wallet }) {
  const [status, { grants }] = await Promise.all([app.ask({ do: "status" }), app.ask({ do: "grants" })]);
  if (!status.policies.some((one) => [wallet, null].includes(one.wallet))) {
    return { title: t("devices.no-rules"), lead: t("devices.no-rules.text"), back: app.back, acts: [button(t("devices.give-rules"), () => app.go("change", { wallet }))] };
  }
  const found = await app.ask({ do: "limits", wallet }), all = found.tiers.flatMap((tier) => tier.limits);
  const { upgrades } = await app.phone.act("upgrades", { wallet });
  const own = grants.filter((one) => one.wallet === wallet), tiers = found.tiers.filter(isSet).map(onlyReported);
  return {
    title: t("limits.title"),
    lead: t(found.receive_only ? "limits.receive-only" : app.state.desk ? "limits.lead" : "limits.lead.phone", { wallet }),
    back: app.back,
    body: [
      await clock(app, t(status.budgets_await_date ? "clock.budgets" : "limits.clock")),
      await waitingChanges(app, status.policy_changes, wallet),
      upgrades.length > 0 && upgradeCard(app, wallet, upgrades),
      !found.receive_only && all.some((limit) => limit.field) && button(t("limits.edit"), () => app.go("edit-limits", { wallet }), "no"),
      tiers.length > 1 && el("p", { class: "soft" }, t("limits.order")),
      !found.receive_only && tiers.some(isShared) && el("p", { class: "soft" }, t("limits.own-count")),
      !found.receive_only && tiers.map((tier) => tierCard(app, found, tier)),
      found.has_deny_rules && notice("info", t("limits.deny")),
      grantList(app, wallet, own),
      rows(app.has("policy") && row(t("limits.advanced"), t("limits.advanced.value"), () => app.go("policy", { wallet }))),
    ],
  };
}
limits.live = true;

const inUnit = (number) => (number === null ? "" : unit() === "btc" ? inBtc(number) : grouped(number));

// What was typed for the policy with this digest, kept for the way back from the review.
let draft = {};

export async function editLimits(app, { wallet }) {
  const { tiers, digest } = await app.ask({ do: "limits", wallet });
  const editable = (tier) => tier.limits.filter((limit) => limit.field);
  const earlier = draft.digest === digest && draft.unit === unit() ? draft.amounts : {};
  draft = {};
  const input = (limit) => field(limit.field, figureLabel(limit), limit.may_be_unlimited ? t("limits.form.unlimited") : "",
    { inputmode: "decimal", value: earlier[limit.field] ?? inUnit(figureOf(limit)) }, el("span", { class: "unit" }, t(`unit.${unit()}`)));
  const review = async () => {
    const amounts = Object.fromEntries(tiers.flatMap(editable).map(({ field: id }) => [id, typed(id)]));
    const request = { wallet, digest, unit: unit(), amounts };
    const { faults, parts, changes, warnings, ends, ...edited } = await app.ask({ do: "edit-limits", ...request });
    for (const fault of faults.toReversed()) showFailure(failure(fault));
    if (faults.length) return;
    draft = request;
    await (parts?.length ? app.go("review-amounts", { wallet, parts, changes, warnings, ends, edited }) : app.go("review-rules", { ...edited, steps: 2 }));
  };
  return {
    title: t("limits.edit"),
    lead: t("limits.form.lead"),
    back: app.back,
    body: tiers.filter((tier) => editable(tier).length).map((tier) => card(heading(tier), editable(tier).map(input))),
    acts: [button(t("limits.form.review"), review)],
  };
}

export async function reviewAmounts(app, { wallet, parts, changes, warnings, ends, edited }) {
  const { direction, replaces } = await app.ask({ do: "review-policy", ...edited }).catch(() => ({})); // nothing may hold up a lower limit
  const propose = async () => {
    const { id } = await app.proven({ do: "propose-amounts", wallet, parts });
    draft = {};
    await app.go("proposal", { id }, { replace: true });
  };
  return {
    title: t("amounts.review"),
    lead: t("amounts.review.lead"),
    back: app.back,
    body: [
      warningList(warnings),
      card(amountList(changes)),
      notice("info", t("amounts.review.effect")),
      direction === "tighter" && replaces && notice("warn", t("amounts.review.ends")),
      await endedByTightening(app, { ends }),
    ],
    acts: [
      button(t("amounts.propose"), propose, "yes key"),
      button(t("amounts.only-here"), () => app.go("review-rules", { ...edited, steps: 2 }, { replace: true }), "quiet"),
    ],
  };
}
reviewAmounts.dated = true;
