// What the views of a request share: the requester's unverified texts, and who has answered.
import { address, el, notice } from "../dom.mjs";
import { names, quoted } from "../words.mjs";

// A text of the requester's, which nobody has checked.
export const claim = (what, text) => el("p", { class: "claim" }, `The requester says: ${what} `, el("bdi", {}, quoted(text)), " (unverified)");

// An address, and below it the name that the requester gives it.
export const payee = ({ to, unverified_name: name }) => [address(to), name && claim("payee", name)];

const GROUPS = { approve: "approved", refuse: "refused", wait: "delayed", ask: "missing" };

// Who has answered a request. An older coordinator tells a node nothing of the others, but its gateway shows their verdicts.
export async function approvalsOf(app, { id, approvals }) {
  if (!approvals?.unknown.length) return approvals;
  const { others } = await app.ask({ do: "others", id });
  const all = { ...structuredClone(approvals), unknown: [] };
  for (const name of approvals.unknown) all[Object.hasOwn(others, name) ? GROUPS[others[name]] : "unknown"].push(name);
  return all;
}

export const answers = (all) => !all ? [] : [
  ["Approved by", names(all.approved) || "nobody yet", el("span", { class: "soft" }, `it takes ${all.nodes_needed} ${all.nodes_needed === 1 ? "device" : "devices"}`)],
  ["Refused by", names(all.refused)],
  ["Waiting for a delay", names(all.delayed)],
  ["No approval yet", names(all.missing)],
  ["Not known here", names(all.unknown)],
];

export function afterRejection(approvals) {
  if (approvals && !approvals.can_be_signed) return el("p", {}, "Too few devices are left to sign it.");
  return notice("wait", `Others ${approvals ? "can still" : "may still be able to"} sign it without you. To stop it, ask them to reject it too, or have the wallet frozen.`);
}
