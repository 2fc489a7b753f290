// A node's other questions: a new wallet, a backup to save, or a looser policy.
import { banner, button, card, el, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { plain } from "../words.mjs";
import { keep } from "./backup.mjs";
import { differences } from "./policy.mjs";

const text = (lines) => lines.map((line) => el("p", {}, plain(line)));

const gone = (app) => ({ title: "This has ended", lead: "Nobody waits for your answer any more.", acts: [button("Done", app.home)] });

// The home view's banner for a new wallet, a backup to save, or a change of rules.
export function proposalBanner(app, matter) {
  const { kind, own, can = [] } = matter, isAsked = kind !== "policy-change" || can.includes("consent");
  const key = kind === "policy-change" ? `proposal.banner.${own ? "own" : "other"}` : `proposal.banner.${kind}`;
  const text = kind === "policy-change" ? t(isAsked ? "proposal.banner.asked" : "proposal.banner.stop") : t(`${key}.text`, { wallet: matter.wallet });
  return banner(isAsked ? "asks" : "wait", t(key, { name: matter.node ?? "" }), text, () => app.go("proposal", { id: matter.id }));
}

export async function proposal(app, { id }) {
  const { pending } = await app.ask({ do: "pending" });
  const one = pending.find((known) => known.id === id) ?? (await app.ask({ do: "find", prefix: id })).found[0];
  if (!one || ["declined", "failed", "cancelled", "closed"].includes(one.state)) return gone(app);
  const answer = (yes) => async () => {
    const said = { do: "answer", id, yes };
    await (yes ? app.proven(said) : app.ask(said));
    await app.home();
  };
  if (one.kind === "copy") {
    return {
      title: `Keep a copy of “${one.wallet}”`,
      lead: "With this device's seed it brings the share back after a loss. It is private, not secret.",
      back: app.home,
      body: [notice("wait", "Save it again once the wallet is ready: only that copy shows that every device has confirmed.")],
      acts: [button("Save the copy", () => keep(app, one.wallet), "no"),
        button("I have it: confirm with face or finger", async () => { await app.proven({ do: "copy", wallet: one.wallet }); await app.home(); })],
    };
  }
  if (one.kind === "wallet") {
    return {
      title: `Make the wallet “${one.wallet}”?`,
      back: app.home,
      body: [card(text(one.lines), el("code", {}, one.id.match(/.{8}/g).join(" "))),
        notice("wait", "Approve only a wallet that you and the other owners have agreed on. “assent pending” on their devices shows the same id.")],
      acts: [button("Approve with face or finger", answer(true), "yes"), button("Reject", answer(false), "no")],
    };
  }
  const may = one.can ?? [];
  return {
    title: one.own ? "Your looser policy waits" : `${one.node} wants a looser policy`,
    lead: one.own ? "It takes effect once nothing is missing." : "It would let that device sign more than today.",
    back: app.home,
    body: [
      card(differences(one)),
      one.own && one.missing.length > 0 && card(el("h2", {}, "Still missing"), text(one.missing)),
    ],
    acts: [
      may.includes("consent") && button("Approve with face or finger", answer(true), "yes"),
      may.includes("cancel") && button(one.own ? "Take it back" : "Stop this change", answer(false), "no"),
    ],
  };
}
proposal.live = true;
proposal.dated = true;
