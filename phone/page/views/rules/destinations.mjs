// The addresses that a set of rules names, or whose use a change alters. None is left out or shortened.
import { address, card, el } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { grouped, names, plain, visible } from "../../words.mjs";
import { claim } from "../requests/spend.mjs";

const isAddress = (to) => /^(node:|offer:|script:)?[a-z0-9]{20,}$/i.test(to);

// A descriptor or a keyword has spaces or punctuation, and does not read well in groups of four.
export const destination = (to) => (isAddress(to) ? address(to) : el("code", { class: "place" }, visible(to)));

const uses = (key, rules) => rules.length > 0 && el("p", { class: "soft" }, t(key, { rules: names(rules.map((rule) => visible(plain(rule).replaceAll("_", " ")))) }));

function group(all, isChange) {
  const [{ change, now_in: now, no_longer_in: before }] = all;
  return card(
    el("h2", {}, t(`places.${isChange ? change : "named"}`, { count: all.length, number: grouped(all.length) })),
    uses(isChange ? "places.now-in" : "places.in", now),
    uses("places.no-longer-in", before),
    el("ul", { class: "list places" }, all.map((one) => el("li", {}, destination(one.to), claim("places.claim", one.unverified_name)))));
}

// One card for each run of destinations that the same rules use.
export function destinations(all = [], { isChange = true } = {}) {
  const groups = new Map();
  for (const one of all) {
    const key = JSON.stringify([one.change, one.now_in, one.no_longer_in]);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(one);
  }
  return [...groups.values()].map((same) => group(same, isChange));
}

// Return the reply of `review-policy` with all destinations, of which one reply holds only so many.
export async function wholeReview(app, request) {
  const review = await app.ask({ do: "review-policy", ...request }), all = [...review.destinations ?? []];
  for (let more = review.more_destinations; more > 0;) {
    const next = await app.ask({ do: "review-policy", ...request, skip: all.length });
    all.push(...next.destinations);
    more = next.more_destinations;
  }
  return { ...review, destinations: all };
}
