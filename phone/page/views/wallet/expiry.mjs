// How long a payment from the dashboard may wait for its approvals.
import { choice, el, facts, typed } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment } from "../../words.mjs";

// Four days last from any time on Friday to the end of Monday. No node keeps a request for more than seven.
const DAYS = [1, 4, 7], PRESET_DAYS = 4;

export const expiryChoice = (chosen = PRESET_DAYS) => [
  choice("days", t("desk.expiry"), DAYS.map((count) => [count, t("time.days", { count })]), chosen),
  el("small", {}, t("desk.expiry.delay")),
];

export const chosenDays = () => Number(typed("days"));

// The draft's own deadline is shown, which a swap or an earlier payment may have set.
export function expiry({ order, deadline_ms: deadlineMs }) {
  return Boolean(order.days && deadlineMs) && facts([[t("desk.expiry.row"), moment(deadlineMs)]]);
}
