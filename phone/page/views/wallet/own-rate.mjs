// A fee rate that the owner types. Python reads it.
import { button, card, field, folded, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { locale, t } from "../../text.mjs";

const ABOUT_THE_RATE = ["fee-estimate-too-high", "fee-below-relay-minimum", "replacement-fee-too-low", "draft-fee-too-high", "invalid-fee-rate"];

const PROPS = { inputmode: "decimal", maxlength: 20 };

export const rateCard = () => card(field("rate", t("speed.own"), "", PROPS));

const atRate = (error) => (ABOUT_THE_RATE.includes(error.code) ? new Failure(error.message, { code: error.code, field: "rate" }) : error);

// Return `draft(rate)`. If there is no draft without a typed rate, the view gets a field for one, above its buttons.
export async function withAnyRate(draft) {
  try {
    return await draft(document.getElementById("rate") ? typed("rate") : "");
  } catch (error) {
    if (ABOUT_THE_RATE.includes(error.code) && !document.getElementById("rate")) document.querySelector("main .acts").before(rateCard());
    throw atRate(error);
  }
}

// `redraft(rate)` must show the draft at that rate. `one` is the draft on the screen, and `chosen` its typed rate.
export function ownRate(app, one, chosen, redraft) {
  const use = button(t("speed.own.use"), () => redraft(typed("rate")).catch((error) => { throw atRate(error); }), "quiet small");
  const onkeydown = (event) => {
    if (event.key !== "Enter") return;
    event.stopPropagation(); // or it would press Send
    event.target.nextElementSibling.click(); // a redraw keeps the input, but not the button
  };
  const rate = new Intl.NumberFormat(locale, { maximumFractionDigits: 1 }).format(one.rate_kvb / 1000);
  const made = field("rate", t("speed.own"), one.rate_kvb > 0 && t("speed.own.hint", { rate }), { ...PROPS, value: chosen ?? "", "data-used": chosen ?? "", onkeydown }, use);
  return app.state.desk || chosen ? made : folded(t("speed.own.open"), made);
}

// The owner must not send in the belief that a rate counts which the draft does not have.
export function checkRateIsUsed() {
  const input = document.getElementById("rate");
  if (input && typed("rate") !== input.dataset.used) throw new Failure(t("speed.own.unused"), { field: "rate" });
}
