// After each start, a node distrusts its clock until enough other devices or its owner confirm it.
import { button, el, notice } from "../../dom.mjs";
import { locale, rich, t } from "../../text.mjs";
import { moment } from "../../words.mjs";

// Return a notice that lets the owner confirm the time, or false. `why` is a sentence on what needs it.
export async function clock(app, why, then = app.again) {
  const confirm = async () => { await app.proven({ do: "confirm-clock" }); await then(); };
  return (await app.ask({ do: "status" })).clock_in_doubt &&
    notice("wait", el("p", {}, why, " ", t("clock.says", { time: moment(Date.now()) })), button(t("clock.confirm"), confirm, "no key"));
}

// A new or restored device's limits count as used up for a period, which begins with this confirmation.
export const datingBudgets = (app, status) => status.budgets_await_date && clock(app, t("clock.budgets"));

// If just one device's confirmation is missing, show the date that the next approval confirms.
// The node ignores a date that is two minutes old.
export async function dateToConfirm(app) {
  const { date_to_confirm_ms: ms } = await app.ask({ do: "status" });
  if (!ms) return undefined;
  const date = new Date(ms), text = date.toLocaleString(locale, { dateStyle: "medium", timeStyle: "short" });
  return el("p", { class: "soft dated" }, rich("clock.also", { time: el("time", { datetime: date.toISOString(), "data-confirms": true }, text) }));
}
