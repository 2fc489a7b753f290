// Who must still act on a request. The device has worked that out (`Approvals.still`), and this only words it.
import { t } from "../../text.mjs";
import { length, moment, names, oneOf, quoted, visible, withoutCommands } from "../../words.mjs";

const KINDS = ["approve", "owner", "connect", "carry", "answer", "suspended"];

// Return `still`, unless it is absent or a device does not say what it waits for.
export const stillOf = (answers) => (answers?.still?.acts.every((act) => KINDS.includes(act.kind)) ? answers.still : undefined);

// Every quorum needs a device that has refused, so nobody else's approval helps.
export const isBlocked = (answers) => Boolean(answers?.still?.acts.some((act) => ["reconsider", "refused"].includes(act.kind)));

export const peopleActs = (still) => still.acts.filter((act) => act.kind === "approve");
export const deviceActs = (still) => still.acts.filter((act) => act.kind !== "approve");

function choice(count, all) {
  if (count >= all.length) return names(all);
  return count === 1 ? oneOf(all) : t("still.some", { count, names: names(all) });
}

// Say "must" only of an act that every possible quorum needs. Of another, say who may sign instead.
function demand({ is_optional: isOptional, instead = [], is_after_wait: isLater }, key, values) {
  if (!isOptional) return t(key, values);
  const who = instead.length ? names(instead.map(quoted)) : t("still.others");
  return `${t(`${key}.optional`, values)} ${t(isLater ? "still.instead.later" : "still.instead", { who })}`;
}

function ofPeople(act) {
  const { count, names: all, role = "", have = 0, need = 0, has_suspended: hasSuspended } = act;
  const who = choice(count, all.map(visible));
  if (!need) return demand(act, "still.approve", { who });
  const tally = t(`still.tally.${role === "treasurer" ? role : role ? "role" : "any"}`, { have, count: need, role: visible(role) });
  return demand(act, all.length < count ? `still.too-few${hasSuspended ? ".suspended" : ""}` : "still.people", { tally, who });
}

const ofDevices = (act) => demand(act, `still.${act.kind}`, { count: act.count, who: choice(act.count, act.names.map(quoted)) });

// Why devices ask for more than usual, and until when.
export function budgetLine({ names: all, why: { is_restored: isRestored, until_ms: until, after_date_ms: afterDate } }) {
  const who = all.length ? names(all.map(quoted)) : t("still.this-device"), end = afterDate ? "undated" : until > Date.now() && "until";
  return [t(isRestored ? "still.restored" : "still.used-up", { who }), end && t(`still.restored.${end}`, { length: length(afterDate ?? 0), time: moment(until ?? 0) })].filter(Boolean).join(" ");
}

// Leave out what concerns only the device `except`.
export const budgetLines = (answers, except) => (stillOf(answers)?.budgets ?? []).filter((used) => used.names.some((name) => name !== except)).map(budgetLine);

export const peopleLines = (still) => peopleActs(still).map(ofPeople);

export const deviceLines = (still) =>
  [...deviceActs(still).map(ofDevices), still.delay_ends_ms > Date.now() && t("still.delay", { time: moment(still.delay_ends_ms) })].filter(Boolean);

// The air-gapped signers without which nothing is signed for now, whichever device's rules demand them.
export const tripLines = (answers) => (stillOf(answers)?.acts ?? []).filter((act) => act.kind === "carry" && (!act.is_optional || act.is_after_wait)).map(ofDevices);

// The first device's sentence about a payment that waits for approvals, or "".
export const toldBy = (payment) => (payment?.status === "awaiting_approval" && payment.explanation ? withoutCommands(payment.explanation) : "");

// All that must still happen, the people first. Without `still` or the first device's sentence, return undefined.
export function stillLines(answers) {
  if (isBlocked(answers)) return [withoutCommands(answers.still.text)];
  const still = stillOf(answers);
  if (!still) return answers?.told ? [answers.told] : undefined;
  const lines = [...peopleLines(still), ...deviceLines(still), ...budgetLines(answers)];
  return lines.length ? lines : [t("still.nobody")];
}

// Carrying a request to an air-gapped signer is of no use while only people are missing.
export function needsDevices(answers) {
  if (isBlocked(answers)) return false;
  const still = stillOf(answers);
  return !still || deviceActs(still).length > 0 || peopleActs(still).length === 0;
}
