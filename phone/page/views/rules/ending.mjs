// When a change takes effect, or who must do what before it has a date.
import { el } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { moment, remaining } from "../../words.mjs";

const steps = (acts) => el("ul", { class: "list" }, acts.map((act) => el("li", {}, t(`end.${act.do}`, { who: act.who, wait: remaining(act.wait_ms) }))));

export const ending = (end) => Boolean(end) && el("section", { class: "card ending" },
  el("h2", {}, end.until_ms === null ? t("end.undated") : t("end.until", { date: moment(end.until_ms) })),
  steps(end.acts),
  end.sooner_ms !== null && [el("p", {}, t("end.sooner", { date: moment(end.sooner_ms) })), steps(end.sooner_if)]);
