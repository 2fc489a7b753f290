// The tone of each stage that Python names (cluster/protocol/requests/service/payment_stages.py).
// Each stage has the texts stage.NAME.short, .title and .lead.

// "out" and "in" mean that money has moved, "open" that it may, and "stopped" that it did not. With "moved", it is still ours.
const TONES = {
  open: [
    "queued", "waiting", "not-kept", "held", "asked", "approved", "sign-again", "delayed", "no-view", "refused-here", "rules-refuse", "replacing", "not-replaced",
    "moving", "cancelling", "still-payable", "disputed", "ended", "ln-queued", "ln-approved", "ln-sending", "ln-unproven",
  ],
  out: ["signed", "broadcast", "confirmed", "fee-only", "swap-sent", "swap-claimed", "swap-paid", "swap-refund-due", "ln-paid"],
  in: ["incoming", "received"],
  moved: ["moved"],
  stopped: ["blocked", "refused", "expired", "rejected", "conflict", "duplicate", "failed", "withdrawn", "cancelled", "swap-refunded", "reverted", "ln-failed", "perhaps-paid"],
};

export const toneOf = (stage) => Object.keys(TONES).find((tone) => TONES[tone].includes(stage));

// Nothing more is done about it, although the money may yet move.
export const hasStopped = (stage) => toneOf(stage) === "stopped" || ["still-payable", "disputed", "ended", "not-replaced"].includes(stage);

// Return the stage of each of this device's requests. `report` is the first device's payment or history entry, if any.
export async function stagesOf(app, rows) {
  const brief = (report) => (report ? { stage: report.stage, request_id: report.request_id, can_be_mined: report.can_be_mined } : null);
  const pairs = rows.map(({ report, request, isAsked = false }) => {
    const { id, state, decision, expires_at_ms, codes, said, approvals, payment_progress, payments, replaces } = request;
    return [brief(report), { id, state, decision, expires_at_ms, codes, said, approvals, payment_progress, replaces, payments: payments?.slice(0, 1), is_asked: isAsked }];
  });
  return pairs.length ? (await app.phone.act("stages", { pairs })).stages : [];
}

// A treasurer's request has `said`, and a node's has the verdict of its policy.
export const isRefusedByOwner = (request) => request.said === false || request.codes.includes("policy-owner-no");

export const isRefusedHere = (request) => request.said === false || request.decision === "refuse";

// A verdict with only these tags waits for the node's oracles, and runs no delay.
export const awaitsChain = (codes = []) => codes.length > 0 && codes.every((code) => code.startsWith("policy-chain-"));

// After each start a node waits until its peers confirm that its data is current. That is no delay of its rules either.
export const isStarting = (codes = []) => codes.some((code) => ["rollback-unproven", "restart-needed"].includes(code));
