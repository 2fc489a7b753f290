// The outcome of a request, with a text for each state.
import { button, card, el, facts, notice } from "../dom.mjs";
import { asker, btc, length, names, reason, sats, short } from "../words.mjs";
import { afterRejection, answers, approvalsOf, payee } from "./answers.mjs";
import { carry } from "./carry.mjs";

// An approver's phone holds no share, so it shows which nodes have received the reply.
function spoken({ said, state, kept_by: kept }) {
  if (state === "final") return ["good", "It is signed", "Enough devices approved. It is paid only once the history shows it as confirmed."];
  if (state !== "open") return ["wait", "It has ended", "It was refused, or it expired. This phone heard of no signature."];
  const heard = kept.length ? `${names(kept)} ${kept.length > 1 ? "have" : "has"} your reply.` : "No device has your reply yet; it is still being delivered.";
  return said ? ["good", "You approved it", heard] : ["bad", "You rejected it", heard];
}

function words(one) {
  if (one.said !== undefined) return spoken(one);
  const why = (one.reasons ?? []).map(reason).join("; ");
  switch (one.state) {
    case "final":
      if (one.decision !== "approve") return ["wait", "It is signed by others", "Enough other devices approved, so it was signed without this one."];
      return ["good", "It is signed", "Enough devices approved. It is paid only once the history shows it as confirmed."];
    case "may-be-signed":
      if (one.decision === "ask") return ["wait", "It is not fully signed yet", "This device has signed. If another one dropped out, it must sign once more."];
      return ["good", "You approved it", "This device has signed. Nothing is paid until the others have signed too, and it is sent."];
    case "refused":
      return ["bad", "It was refused", "This device does not sign it."];
    case "closed":
      return ["wait", "It has ended", "It expired, was withdrawn, or was refused by too many others. This phone heard of no signature; look at the history before you pay again."];
    default:
  }
  switch (one.decision) {
    case "approve":
      return ["good", "You approved it", "This device signs as soon as enough others approve."];
    case "wait":
      return ["wait", "It has to wait", why || "Your policy lets some time pass before this device signs. You can still reject it."];
    case "refuse":
      return ["bad", "Your policy refuses it", why || "Your approval does not change that."];
    default:
      return ["wait", "It needs more answers", why];
  }
}

// The last details shown for each request, because a node keeps few once a request has ended.
export const seen = new Map();

export async function outcome(app, { id }) {
  const [found] = (await app.ask({ do: "find", prefix: id })).found;
  const one = { ...seen.get(id), ...found };
  if (!found) return { title: "This request is gone", lead: "This device knows nothing of it any more.", acts: [button("Done", app.home)] };
  const [kind, title, lead] = words(one);
  const canStop = one.state === "open" && one.decision !== "refuse" && one.said !== false;
  const approvals = await approvalsOf(app, found);
  const isRejected = one.state === "refused" || (one.state === "open" && one.said === false);
  const isAsked = (await app.ask({ do: "pending" })).pending.some((known) => known.id === id);
  return {
    title,
    body: [
      notice(kind, lead),
      isRejected && afterRejection(approvals),
      card(one.payments?.length === 1 && payee(one.payments[0]), facts([
        ["Amount", one.sent_sats !== undefined && [sats(one.sent_sats), el("span", { class: "soft" }, btc(one.sent_sats))]],
        ["Asked by", asker(one.client)],
        ...(["final", "closed"].includes(one.state) ? [] : answers(approvals)),
        ["Match words", one.match_words],
        ["Time left", canStop && length(one.expires_at_ms - Date.now())],
        ["Request", el("code", {}, short(id))],
      ])),
      ["open", "may-be-signed"].includes(one.state) && carry(app, id),
    ],
    acts: [
      isAsked && button("Answer it", () => app.go("payment", { id }, { replace: true })),
      one.state === "may-be-signed" && one.decision === "ask" && button("Sign again with face or finger", async () => { await app.proven({ do: "lend" }); await app.again(); }),
      button("Done", app.home),
      canStop && button("Reject after all", async () => { await app.ask({ do: "answer", id, yes: false }); await app.again(); }, "no"),
    ],
  };
}
outcome.live = true;
