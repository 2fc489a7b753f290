// The step between a refusal on another device and the passkey, and cancelling a payment that another device started.
import { button, card, el } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";
import { firstDevice } from "../../words.mjs";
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

// Return the draft that cancels a request's payment, if that is a plain one and still waits. The first device decides
// whether this device may cancel it.
async function draftCancel(app, { wallet, txid }) {
  const { payments } = await app.phone.act("holdings", { wallet, fresh: true });
  const found = payments.find((one) => one.status === "awaiting_approval" && one.attempts.at(-1)?.txid === txid);
  const isPlain = found && ["pay", "invoice"].includes(found.kind) && !found.key?.startsWith("move-"); // a part of a wallet move can be a payment
  if (!isPlain) return undefined;
  return app.phone.act("draft-cancel", { wallet, payment: found.id }).catch((error) => {
    throw error.code === "not-own-payment" ? new Failure(t("refusing.not-here", { first: firstDevice() })) : error;
  });
}

export async function cancelRefused(app, request) {
  const draft = await draftCancel(app, request);
  if (draft) await app.go("cancel", draft);
}
