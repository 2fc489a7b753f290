// The requests that wait. Hundreds may, so a view gets only the newest in full, and the ids of the others.
import { el } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { grouped } from "../../words.mjs";

export const STEP = 20;

let most = STEP;

// Return the reply to `pending` or `open`, with `has(id)`.
export async function waiting(app, verb, limit = most) {
  const { [verb]: all, left_out: unsent = [] } = await app.ask({ do: verb, most: limit });
  const ids = new Set([...unsent, ...all.map((one) => one.id)]);
  if (verb === "open" && ids.size <= STEP) most = STEP;
  return { [verb]: all, leftOut: unsent, has: (id) => ids.has(id) };
}

// Return what asks this device's owner under an id, or undefined.
export async function pendingWith(app, id) {
  return (await app.ask({ do: "pending", most: 0, id })).pending.find((one) => one.id === id);
}

export function moreButton(app, count) {
  const onclick = () => { most *= 2; app.again(); };
  return count > 0 && el("button", { type: "button", class: "quiet", onclick }, t("home.asks.more", { count, number: grouped(count) }));
}
