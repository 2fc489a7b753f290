// What the Android app says about its notifications: the offer, and the settings without which they come late.
import { button, el, notice } from "../../dom.mjs";
import { allowRinging, canRing, isThrottled, openSettings } from "../../ringing.mjs";
import { isApp } from "../../system.mjs";
import { t } from "../../text.mjs";
import { firstDevice } from "../../words.mjs";

// Return an action that does `act`, and keeps the notice `name` off the home view from then on.
const answer = (app, name, act) => async () => {
  localStorage[name] = "yes";
  await act?.();
  app.chores.reset();
  await app.again();
};

export const throttledNotice = (dismiss) => isThrottled() &&
  notice("warn", el("p", {}, t("ring.throttled")), el("p", {}, t("ring.throttled.how")), button(t("ring.settings"), openSettings, "small"), dismiss);

// The home view shows each notice until it is answered. Settings keeps both.
export function ringNotice(app) {
  if (!isApp) return false;
  if (!canRing()) return !localStorage.throttleSeen && throttledNotice(button(t("home.ring.no"), answer(app, "throttleSeen"), "quiet small"));
  return !localStorage.ringOffered && notice("info", el("p", {}, t("home.ring", { first: firstDevice() })),
    button(t("home.ring.yes"), answer(app, "ringOffered", allowRinging), "small"), button(t("home.ring.no"), answer(app, "ringOffered"), "quiet small"));
}
