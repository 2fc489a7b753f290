// Names the stage of a payment, from a signing request, from the first device's payment, or from a history entry.
// Each stage has the texts stage.NAME.short, .title and .lead.
import { isBlocked } from "./still.mjs";

// "out" and "in" mean that money has moved, "open" that it may, and "stopped" that it did not. With "moved", it is still ours.
const TONES = {
  open: ["queued", "waiting", "asked", "approved", "sign-again", "delayed", "no-view", "refused-here", "rules-refuse", "cancelling", "ended", "ln-queued", "ln-approved", "ln-sending", "ln-unproven"],
  out: ["signed", "broadcast", "confirmed", "fee-only", "swap-sent", "swap-claimed", "swap-paid", "swap-refund-due", "ln-paid"],
  in: ["incoming", "received"],
  moved: ["moved"],
  stopped: ["blocked", "refused", "expired", "rejected", "conflict", "duplicate", "failed", "withdrawn", "cancelled", "swap-refunded", "reverted", "ln-failed", "perhaps-paid"],
};

export const toneOf = (stage) => Object.keys(TONES).find((tone) => TONES[tone].includes(stage));

const SWAPS = {
  lockup_broadcast: "swap-sent", locked: "swap-sent", claimed: "swap-claimed", paid: "swap-paid", refund_due: "swap-refund-due", refunded: "swap-refunded",
};
const FAILURES = ["refused", "expired", "rejected", "conflict", "duplicate"];

const BY_CHANNEL = {
  queued: "ln-queued", awaiting_approval: "waiting", broadcast: "ln-sending", confirmed: "ln-paid", cancelling: "cancelling", withdrawn: "ln-failed", failed: "ln-failed",
};

// A swap has a transaction from its start, and a payment through channels never has one.
export const isByChannel = (payment) => payment?.kind === "invoice" && payment.attempts.length === 0 && !payment.invoice?.swap;

const stageByChannel = (status) => (Object.hasOwn(BY_CHANNEL, status) ? BY_CHANNEL[status] : "ln-sending");

const isPerhapsPaid = (payment) => ["failed", "withdrawn"].includes(payment.status) && payment.perhaps_paid;

// `preimage` is set only if it matches the invoice.
export function stageOfChannelPayment(payment) {
  const { status, preimage } = payment;
  if (preimage) return "ln-paid";
  if (isPerhapsPaid(payment)) return "perhaps-paid";
  return status === "confirmed" ? "ln-unproven" : stageByChannel(status.replace("-", "_"));
}

export function stageOfPayment(payment) {
  const { status, reason, kind, invoice } = payment;
  if (isPerhapsPaid(payment)) return "perhaps-paid";
  if (isByChannel(payment)) return stageByChannel(status);
  if (invoice?.stage === "refunded") return SWAPS.refunded;
  // The status of an invoice's payment is that of the swap's coins, and says nothing of the invoice.
  if (kind === "invoice" && ["broadcast", "confirmed"].includes(status)) return Object.hasOwn(SWAPS, invoice?.stage) ? SWAPS[invoice.stage] : "swap-sent";
  if (status === "failed") return FAILURES.includes(reason) ? reason : "failed";
  return status === "awaiting_approval" ? "waiting" : status;
}

export function stageOfEntry({ state, sats, fee_sats: fee, is_move: isMove }) {
  if (state === "reverted") return state;
  if (isMove && state === "confirmed") return "moved";
  if (sats > 0) return state === "confirmed" ? "received" : "incoming";
  if (-sats === fee) return "fee-only";
  return ["confirmed", "signed"].includes(state) ? state : "broadcast";
}

// A treasurer's request has `said`, and a node's has the verdict of its policy.
export const isRefusedByOwner = (request) => request.said === false || request.codes.includes("policy-owner-no");

export const isRefusedHere = (request) => request.said === false || request.decision === "refuse";

// A verdict with only these tags waits for the node's oracles, and runs no delay.
export const awaitsChain = (codes = []) => codes.length > 0 && codes.every((code) => code.startsWith("policy-chain-"));

// After each start a node waits until its peers confirm that its data is current. That is no delay of its rules either.
export const isStarting = (codes = []) => codes.some((code) => ["rollback-unproven", "restart-needed"].includes(code));

export function stageOfRequest(request, isAsked = false) {
  const { state, decision, said, approvals } = request;
  if (state === "final") return "signed";
  if (state === "booked") return "ln-approved";
  if (request.payment_progress) return `ln-${request.payment_progress}`;
  // It stays open, since the owner who refused can approve after all.
  if (isBlocked(approvals) && state !== "may-be-signed") return isRefusedHere(request) ? "blocked" : "waiting";
  if (approvals?.can_be_signed === false && state !== "may-be-signed") return "blocked";
  if (isRefusedHere(request) && request.expires_at_ms > Date.now() && ["open", "refused"].includes(state)) {
    return isRefusedByOwner(request) ? "refused-here" : "rules-refuse";
  }
  if (!["open", "may-be-signed"].includes(state)) return "ended";
  if (state === "may-be-signed" && decision === "ask") return "sign-again";
  if (isAsked) return "asked";
  if (decision === "wait" && isStarting(request.codes)) return "waiting";
  if (decision === "wait") return awaitsChain(request.codes) ? "no-view" : "delayed";
  return said || decision === "approve" ? "approved" : "waiting";
}

// This device has verified its request, so that decides until the first device reports more than it can know.
export function stageOf({ request, payment, entry, isAsked }) {
  const own = request && stageOfRequest(request, isAsked), reported = payment ? stageOfPayment(payment) : entry && stageOfEntry(entry);
  if (!own && isAsked && reported === "waiting") return "asked";
  if (!own || !reported) return own || reported;
  if (["waiting", "ln-queued"].includes(reported)) return own === "ended" || isAnotherRequest(payment, request) ? reported : own;
  return reported;
}

const isAnotherRequest = (payment, request) => Boolean(payment?.request_id) && payment.request_id !== request.id;
