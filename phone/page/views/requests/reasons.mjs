// Why this device's rules ask about a payment, delay it or refuse it.
import { money } from "../../amounts.mjs";
import { has, t } from "../../text.mjs";
import { length, names, quoted, remaining, short } from "../../words.mjs";

export function whyAsked({ asked_because: reasons = [] }) {
  const lines = reasons.map(({ why, grant, limit_sats: limit, window_ms: window }) => {
    if (grant) return t(`asked.${why}`, { id: short(grant) });
    const key = `asked.${why}${why === "budget" && window ? "-window" : ""}`;
    return has(key) && (why !== "amount" || limit !== undefined) ? t(key, { limit: money(limit ?? 0), length: length(window ?? 0) }) : t("asked.other");
  });
  const soon = reasons.find(({ more_ms: more }) => more > 0);
  if (soon) lines.push(t(soon.why === "restored" ? "asked.restored.more" : "asked.more", { length: remaining(soon.more_ms) }));
  return lines.length ? [...new Set(lines)] : [t("asked.other")];
}

// The first reason. If that is a used-up limit, also when it is free again.
export function askedLead(request) {
  const [{ why, more_ms: more, after_date_ms: afterDate } = {}] = request.asked_because ?? [];
  if (afterDate) return `${whyAsked(request)[0]} ${t("asked.restored.undated", { length: length(afterDate) })}`;
  return [whyAsked(request)[0], more > 0 && t(why === "restored" ? "asked.restored.more" : "asked.more", { length: remaining(more) })].filter(Boolean).join(" ");
}

export const awaitedRoles = (request) =>
  request?.awaited_roles && t("payment.awaited-roles", { names: names((request.awaited_nodes ?? request.awaited_roles).map(quoted)), length: remaining(request.awaited_ms) });

// Why the node has no fresh view of the chain, and what to do about it.
export const whyNoView = (codes) => codes.map((code) => `no-view.${code.replace("policy-chain-", "")}`).filter((key) => has(key)).map((key) => t(key));

// The wallet service signs no intent, so only a terminal can pay under rules that demand one.
export const lacksIntent = (codes = []) => codes.includes("policy-intent");

// The kinds of refusal, by the start of their tags.
const REFUSALS = {
  frozen: /^policy-frozen/, forbidden: /^policy-freeze/, fee: /^policy-(fee|swap-fee|velocity-fees)/, amount: /^policy-amount/, budget: /^policy-(velocity|grant-)/,
  payee: /^policy-(destination|recipient|deny)/, invoice: /^policy-(invoice|swap|offer)/, person: /^policy-(person-no|wait-cancelled)/,
  following: /^policy-quorum-rejected$/,
};

// A device that waits for another refuses once that one has, even if its own owner approved.
export const followsRefusal = ({ decision, codes = [] }) => decision === "refuse" && codes.some((code) => REFUSALS.following.test(code)) && !codes.includes("policy-owner-no");

// A device also refuses on a treasurer's word, or because it is frozen.
export function whyOthersRefused(verdicts) {
  const codes = verdicts.filter((one) => one.decision === "refuse").flatMap((one) => one.codes);
  const kind = ["person", "frozen"].find((one) => codes.some((code) => REFUSALS[one].test(code)));
  return kind && t(`refusal.others.${kind}`);
}

export function whyRefused(codes) {
  const kinds = codes.map((code) => Object.keys(REFUSALS).find((kind) => REFUSALS[kind].test(code))).filter(Boolean);
  return [...new Set(kinds)].map((kind) => t(`refusal.${kind}`)).join(" ");
}
