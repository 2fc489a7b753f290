// The balance over time, as steps. Its label says what the picture does, and the history has every figure.
import { money, unit } from "../amounts.mjs";
import { el } from "../dom.mjs";
import { svg } from "../icons.mjs";
import { locale, t } from "../text.mjs";
import { day, grouped, inBtc } from "../words.mjs";

const WIDTH = 1000, HEIGHT = 100;

// The lowest round amount that is at least `sats`, and whose half is round too.
function ceiling(sats) {
  const power = 10 ** Math.floor(Math.log10(Math.max(sats, 10)));
  return power * [1, 1.2, 1.6, 2, 3, 4, 5, 6, 8, 10].find((step) => step * power >= sats);
}

function dates(first, last) {
  const days = (last - first) / 86_400;
  const date = { day: "numeric", month: "short" };
  const how = days < 3 ? { ...date, hour: "2-digit", minute: "2-digit" } : days < 300 ? date : { month: "short", year: "numeric" };
  return [first, (first + last) / 2, last].map((at) => new Date(at * 1000).toLocaleString(locale, how));
}

// `points` are pairs of Unix time and sats, oldest first.
export function chart(points) {
  const [first, opening] = points[0], [last, closing] = points.at(-1);
  const balances = points.map(([, sats]) => sats), most = Math.max(...balances), top = Math.round(ceiling(most));
  const x = (at) => (((at - first) / Math.max(1, last - first)) * WIDTH).toFixed(1);
  const y = (sats) => (HEIGHT - (Math.max(0, sats) / top) * HEIGHT).toFixed(1);
  const line = `M0 ${y(opening)}${points.map(([at, sats]) => `H${x(at)}V${y(sats)}`).join("")}H${WIDTH}`;
  const label = t("desk.chart.label", {
    day: day(first * 1000), opening: money(opening), closing: money(closing), least: money(Math.max(0, Math.min(...balances))), most: money(most),
  });
  const tips = points.slice(0, -1).map(([at, sats], index) =>
    svg("rect", { x: x(at), width: Math.max(0, x(points[index + 1][0]) - x(at)), height: HEIGHT },
      svg("title", {}, t("desk.chart.point", { day: day(at * 1000), amount: money(sats) }))));
  const scale = (sats) => el("span", {}, unit() === "btc" ? inBtc(Math.round(sats)) : grouped(Math.round(sats)));
  return el("div", { class: "chart" },
    el("div", { class: "scale", "aria-hidden": "true" }, [top, top / 2, 0].map(scale)),
    svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img", "aria-label": label },
      svg("path", { class: "grid", d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}M0 ${HEIGHT}H${WIDTH}` }),
      svg("path", { class: "area", d: `${line}V${HEIGHT}H0z` }),
      svg("path", { class: "steps", d: line }),
      ...tips),
    el("div", { class: "dates", "aria-hidden": "true" }, dates(first, last).map((text) => el("span", {}, text))));
}
