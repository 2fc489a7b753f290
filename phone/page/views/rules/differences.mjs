// How two sets of rules differ, and who must consent to the change.
import { card, el } from "../../dom.mjs";
import { has, t } from "../../text.mjs";
import { destinations } from "./destinations.mjs";
import { approvers, figureOf, labelOf, periodOf, quantity, tierTitle } from "./limit-words.mjs";
import { technical } from "../technical.mjs";

function limitChange({ tier, before, after }) {
  const change = { from: quantity(before, figureOf(before)), to: quantity(after, figureOf(after)) };
  const label = after.part === null ? labelOf(after) : t("rules.part", { period: periodOf(after) });
  return el("li", {},
    el("h2", {}, tierTitle(tier)), el("p", { class: "soft" }, label), el("p", { class: "from-to" }, t("rules.from-to", change)));
}

// The keys of the ready policies have names. The values, and any other difference, stay in the node's words.
function difference({ path, text }) {
  const [, tier, key = path] = path.match(/^tiers\.(.+)\.when\.(\w+)$/) ?? [];
  const start = tier ? `tier \`${tier}\`: ${key} ` : `\`${key}\`: `;
  if (!has(`rules.key.${key}`) || !text.startsWith(start)) return technical(text);
  return [tier && el("p", { class: "soft" }, tierTitle(tier)), t(`rules.key.${key}`, { change: technical(text.slice(start.length)) })];
}

// Show a reply of `review-policy`. Loosening differences come first, so that tightening ones cannot hide them.
export function differences({ limits, others, destinations: places }) {
  const sorted = others.toSorted((one, other) => (other.direction === "looser") - (one.direction === "looser"));
  return [
    limits.length > 0 && card(el("ul", { class: "list" }, limits.map(limitChange))),
    others.length > 0 && card(el("ul", { class: "changes" }, sorted.map((one) =>
      el("li", { class: one.direction }, el("b", {}, t(`rules.way.${one.direction}`)), difference(one))))),
    destinations(places),
  ];
}

export const consenters = ({ owners, people }) => [...owners.map((name) => t("rules.owner-of", { name })), ...approvers(people)];
