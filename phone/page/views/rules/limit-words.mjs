// The words for a tier and its limits, which the limits, their form and the review of a change share.
import { hideable, money } from "../../amounts.mjs";
import { el } from "../../dom.mjs";
import { has, t } from "../../text.mjs";
import { grouped, length, names, visible } from "../../words.mjs";

// The tiers of the ready policies have titles. Any other name is the owner's own text.
export const tierName = (name) => (!name ? t("limits.every") : has(`limits.tier.${name}`) ? t(`limits.tier.${name}`) : visible(name));

export const tierTitle = (name) => el("bdi", {}, tierName(name));

export function periodOf({ period, window_ms: ms, per }) {
  const span = period === "rolling" ? t("limits.period.rolling", { length: length(ms) }) : t(`limits.period.${period}`);
  return per ? t(`limits.per.${per}`, { period: span }) : span;
}

export const labelOf = (limit) => t(`limits.measure.${limit.measure}`, limit.period ? { period: periodOf(limit) } : {});

// The one figure that every screen gives for a limit: over time, that is this device's part.
export const figureOf = (limit) => limit.part ?? limit.limit;
export const figureLabel = (limit) => (limit.part === null ? labelOf(limit) : t(`limits.part.${limit.measure}`, { period: periodOf(limit) }));

export function quantity({ measure, mayHide }, number) {
  if (number === null) return t("limits.none");
  return ["count", "recipients"].includes(measure) ? grouped(number) : (mayHide ? hideable : money)(number);
}

export const approvers = (people) => Object.entries(people).map(([role, count]) =>
  t(role === "treasurer" ? "limits.treasurers" : "limits.people", { count, role }));

// What a device does with a payment, in sentences. A phone asks its owner even where its rules would not.
export function actionWords(app, action) {
  const { does, wait_ms: wait, signers, or_after_ms: after } = action, isPhone = !app.state.desk;
  if (does === "refuse" || does === "freeze") return t(`limits.does.${does}`);
  const people = [...approvers(action.people), ...(action.distinct ? [t("limits.distinct", { count: action.distinct })] : [])];
  return [
    action.number ? t("limits.does.number") : (action.owner || isPhone) && t("limits.does.ask"),
    does === "approve" && !isPhone && t("limits.does.approve"),
    people.length > 0 && t("limits.does.people", { names: names(people) }),
    action.grant && t("limits.does.grant"),
    wait > 0 && t("limits.does.wait", { length: length(wait) }),
    signers.length > 0 && t(after ? "limits.does.signers.until" : "limits.does.signers", { names: names(signers), length: length(after ?? 0) }),
  ].filter(Boolean).join(" ");
}
