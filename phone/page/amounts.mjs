// Amounts in the owner's chosen unit. Amounts are whole sats everywhere else; fiat values are only displayed.
import { locale, t } from "./text.mjs";
import { ago, btc, sats } from "./words.mjs";

// "sat" or "btc". Hidden amounts keep a unit, for the screens on which the owner must see what is signed.
export const unit = () => (localStorage.unit === "btc" ? "btc" : "sat");

export const isHidden = () => localStorage.hidden === "yes";

export const display = () => (isHidden() ? "hidden" : unit());

export function setDisplay(chosen) {
  localStorage.hidden = chosen === "hidden" ? "yes" : "";
  if (chosen !== "hidden") localStorage.unit = chosen;
}

export const cycleDisplay = () => setDisplay({ sat: "btc", btc: "hidden", hidden: "sat" }[display()]);

// An amount that the owner decides about, which is never hidden.
export const money = (number) => (unit() === "btc" ? btc(number) : sats(number));

export const inOtherUnit = (number) => (unit() === "btc" ? sats(number) : btc(number));

// An amount that is only reported, which the owner may have hidden.
export const hideable = (number) => (isHidden() ? t("amount.hidden") : money(number));

// Lightning counts thousandths of a sat, and some read "1.002" as a thousand and two.
// So what is paid is rounded up, and what is received or available is rounded down.
export const moneyMsat = (msat, round = Math.ceil) => money(round(msat / 1000));

export const hideableMsat = (msat, round = Math.ceil) => hideable(round(msat / 1000));

export const wantsFiat = () => localStorage.fiat === "yes";

export const setFiat = (isWanted) => { localStorage.fiat = isWanted ? "yes" : ""; };

// Return the first device's last price, or {} if fiat is off or there is none, and refresh it in the background.
export async function price(app) {
  if (!wantsFiat()) return {};
  app.chores.every(300_000, "price", () => app.phone.act("price", { fresh: true }));
  return app.phone.act("price", { fresh: false });
}

// An amount's value at `known`, a result of `price`, with the age of that price; or "".
export function fiat(number, known) {
  if (!known.per_btc || isHidden()) return "";
  const value = new Intl.NumberFormat(locale, { style: "currency", currency: known.currency }).format((number / 1e8) * Number(known.per_btc));
  return t("amount.fiat", { value, ago: ago(known.at_ms) });
}
