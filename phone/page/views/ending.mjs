// When a change takes effect, or who must do what before it has a date.
import { el } from "../dom.mjs";
import { t } from "../text.mjs";
import { length, moment } from "../words.mjs";

const HOUR_MS = 3_600_000;

const wait = (ms) => length(ms > HOUR_MS ? Math.ceil(ms / HOUR_MS) * HOUR_MS : ms);
const steps = (acts) => el("ul", { class: "list" }, acts.map((act) => el("li", {}, t(`end.${act.do}`, { who: act.who, wait: wait(act.wait_ms) }))));

export const ending = (end) => Boolean(end) && el("section", { class: "card ending" },
  el("h2", {}, end.until_ms === null ? t("end.undated") : t("end.until", { date: moment(end.until_ms) })),
  steps(end.acts),
  end.sooner_ms !== null && [el("p", {}, t("end.sooner", { date: moment(end.sooner_ms) })), steps(end.sooner_if)]);
