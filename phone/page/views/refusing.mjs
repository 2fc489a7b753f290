// The step between a refusal on another device and the passkey, and cancelling a payment that was refused here.
import { button, card, el } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { t } from "../text.mjs";
import { firstDevice } from "../words.mjs";
import { payees, warnings } from "./spend.mjs";

export const isRefusedElsewhere = (one) => Boolean(one.warning_kinds?.includes("elsewhere"));

// A repeated tap on the button before must not send, so this takes a tick.
export function overruling(one, send, back) {
  const sendIfSure = () => {
    if (!document.getElementById("sure").checked) throw new Failure(t("overrule.unsure"));
    return send();
  };
  return {
    title: t("overrule.title"),
    lead: t("overrule.lead"),
    back,
    body: [warnings(one), el("label", { class: "choice" }, el("input", { type: "checkbox", id: "sure" }), el("span", {}, t("overrule.sure"))), card(payees(one))],
    acts: [button(t("overrule.send"), sendIfSure, "wrong key"), button(t("overrule.back"), back, "no")],
  };
}

// Show the cancellation of a request's payment. The first device decides whether this device may cancel it.
export async function cancelRefused(app, { wallet, txid }) {
  const notHere = new Failure(t("refusing.not-here", { first: firstDevice() }));
  const { payments } = await app.phone.act("holdings", { wallet, fresh: true });
  const found = payments.find((one) => one.status === "awaiting_approval" && one.attempts.some((attempt) => attempt.txid === txid));
  if (!found) return;
  const draft = await app.phone.act("draft-cancel", { wallet, payment: found.id }).catch((error) => {
    throw error.code === "not-own-payment" ? notHere : error;
  });
  await app.go("cancel", draft);
}
