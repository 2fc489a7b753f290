// A fee rate that the owner types, in the dashboard. Python reads it.
import { button, field, typed } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { locale, t } from "../text.mjs";

const ABOUT_THE_RATE = ["fee-below-relay-minimum", "draft-fee-too-high"];

// `redraft(rate)` must show the draft at that rate. `one` is the draft on the screen, and `chosen` its typed rate.
export function ownRate(app, one, chosen, redraft) {
  if (!app.state.desk) return false;
  const use = button(t("speed.own.use"), () => redraft(typed("rate")).catch((error) => {
    throw ABOUT_THE_RATE.includes(error.code) ? new Failure(error.message, { field: "rate" }) : error;
  }), "quiet small");
  const onkeydown = (event) => {
    if (event.key !== "Enter") return;
    event.stopPropagation(); // or it would press Send
    event.target.nextElementSibling.click(); // a redraw keeps the input, but not the button
  };
  const rate = new Intl.NumberFormat(locale, { maximumFractionDigits: 1 }).format(one.rate_kvb / 1000);
  return field("rate", t("speed.own"), t("speed.own.hint", { rate }), { inputmode: "decimal", maxlength: 20, value: chosen ?? "", "data-used": chosen ?? "", onkeydown }, use);
}

// The owner must not send in the belief that a rate counts which the draft does not have.
export function checkRateIsUsed() {
  const input = document.getElementById("rate");
  if (input && typed("rate") !== input.dataset.used) throw new Failure(t("speed.own.unused"), { field: "rate" });
}
