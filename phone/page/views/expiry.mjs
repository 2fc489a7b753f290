// How long a payment from the dashboard may wait for its approvals.
import { choice, el, facts, notice, typed } from "../dom.mjs";
import { t } from "../text.mjs";
import { firstDevice, moment } from "../words.mjs";

const DAY_MS = 86_400_000;

// Four days last from any time on Friday to the end of Monday. No node keeps a request for more than seven.
const DAYS = [1, 4, 7], PRESET_DAYS = 4;

export const expiryChoice = (chosen = PRESET_DAYS) => [
  choice("days", t("desk.expiry"), DAYS.map((count) => [count, t("time.days", { count })]), chosen),
  el("small", {}, t("desk.expiry.delay")),
];

export const chosenDays = () => Number(typed("days"));

// The draft's own deadline is shown, because an older first device ignores the choice.
export function expiry({ order, deadline_ms: deadlineMs, earlier, invoices }) {
  if (!order.days || !deadlineMs) return false;
  const time = moment(deadlineMs), isIgnored = !earlier && invoices.length === 0 && deadlineMs < Date.now() + (order.days - 1) * DAY_MS;
  return isIgnored ? notice("warn", t("desk.expiry.shorter", { time, first: firstDevice() })) : facts([[t("desk.expiry.row"), time]]);
}
