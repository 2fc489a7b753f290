// A node's other questions: a new wallet, a backup to save, or looser rules.
import { banner, button, card, details, el, facts, notice } from "../dom.mjs";
import { t } from "../text.mjs";
import { length, names } from "../words.mjs";
import { keep } from "./backup.mjs";
import { consenters, differences } from "./differences.mjs";
import { ending } from "./ending.mjs";
import { bullets, onComputer, technical } from "./technical.mjs";

// The home view's banner for a new wallet, a backup to save, or a change of rules.
export function proposalBanner(app, matter) {
  const { kind, own, can = [] } = matter, isAsked = kind !== "policy-change" || can.includes("consent");
  const key = kind === "policy-change" ? `proposal.banner.${own ? "own" : "other"}` : `proposal.banner.${kind}`;
  const text = kind === "policy-change" ? t(isAsked ? "proposal.banner.asked" : "proposal.banner.stop") : t(`${key}.text`, { wallet: matter.wallet });
  return banner(isAsked ? "asks" : "wait", t(key, { name: matter.node ?? "" }), text, () => app.go("proposal", { id: matter.id }));
}

// The banners for this device's own waiting change to a wallet's rules.
export const ownChanges = (app, changes, wallet) =>
  changes.filter((one) => one.own && [wallet, null].includes(one.wallet)).map((one) => proposalBanner(app, one));

const copy = (app, { wallet }) => ({
  title: t("backup.title", { wallet }),
  lead: t("backup.lead"),
  body: [notice("info", t("backup.private")), notice("wait", t("proposal.copy.again")), app.state.desk && onComputer([t("proposal.copy.command")])],
  acts: [
    button(t("backup.save"), () => keep(app, wallet), "no"),
    !app.state.desk && button(t("proposal.copy.have"), async () => { await app.proven({ do: "copy", wallet }); await app.home(); }, "key"),
  ],
});

function newWallet({ wallet, lines, id }, answer) {
  const isWarning = (line) => line.startsWith("WARNING: ");
  const [, needed, n, holders] = lines[0].match(/^make wallet [^:]+: (\d+) of (\d+) \((.*)\), \S+, \S+$/) ?? [];
  const terms = lines.filter((line) => !isWarning(line)).map(technical);
  return {
    title: t("proposal.wallet", { wallet }),
    lead: t("proposal.wallet.lead"),
    body: [
      lines.filter(isWarning).map((line) => notice("bad", technical(line.replace("WARNING: ", "")))),
      // Lines besides the first and the last name further ways to spend, so they are never folded away.
      card(holders && el("p", {}, el("b", {}, t("shares.any", { t: needed, n })), " ", names(holders.split(", "))),
        holders && terms.length <= 2 ? details(bullets(terms)) : bullets(terms)),
      card(el("h2", {}, t("proposal.wallet.id")), el("code", {}, id.match(/.{8}/g).join(" ")), onComputer([t("proposal.wallet.command")])),
    ],
    acts: [button(t("do.approve"), answer(true), "yes key"), button(t("do.refuse"), answer(false), "no")],
  };
}

// Comparing two policies is slow, so a redraw reuses the last result.
let last = {};

async function reviewOf(app, { id, can, direction }) {
  if (direction === "unreadable") return undefined;
  const key = `${id} ${can}`;
  // The other device wrote both texts, so a failure must not take away the button that stops the change.
  if (last.key !== key) last = await app.ask({ do: "review-policy", id }).then((review) => ({ key, review }), () => ({}));
  return last.review;
}

function ownProgress(matter, review) {
  const asked = review ? consenters(review) : [], isDue = matter.can.includes("consent");
  return [
    isDue && notice("warn", t(review?.timed_by.length ? "proposal.own.due" : "proposal.own.due.alone",
      { names: names(review?.timed_by ?? []), length: length(review?.cooldown_ms ?? 0) })),
    !isDue && ending(matter.end),
    !isDue && card(facts([
      [t("proposal.own.wait"), matter.wait_ms > 0 && length(matter.wait_ms)],
      [t("proposal.own.needs"), matter.missing_consents.length > 0 && names(asked)],
      [t("proposal.own.approved"), asked.length > 0 && names(matter.consents)],
    ]), review?.asks_again && el("p", { class: "soft" }, t("rules.effect.again"))),
  ];
}

async function looserRules(app, matter, answer) {
  const { own, node: name, can = [] } = matter, review = await reviewOf(app, matter);
  return {
    title: t(own ? "proposal.banner.own" : "proposal.banner.other", { name }),
    lead: t(own ? "proposal.own.lead" : "proposal.other.lead", { name }),
    body: [
      matter.wallet && el("p", {}, t("proposal.for", { wallet: matter.wallet })),
      review ? differences(review) : notice("bad", t("proposal.unreadable")),
      own && ownProgress(matter, review),
    ],
    acts: [
      can.includes("consent") && button(t("do.approve"), answer(true), "yes key"),
      can.includes("cancel") && button(t("proposal.stop"), answer(false), "no"),
    ],
  };
}

export async function proposal(app, { id }) {
  const { pending } = await app.ask({ do: "pending" });
  const matter = pending.find((known) => known.id === id) ?? (await app.ask({ do: "find", prefix: id })).found[0];
  const isOver = !matter || ["declined", "failed", "cancelled", "closed"].includes(matter.state) || (matter.kind === "policy-change" && !matter.direction);
  if (isOver) return { title: t("proposal.ended"), lead: t("proposal.ended.lead"), acts: [button(t("do.done"), app.home)] };
  const answer = (yes) => async () => {
    await (yes ? app.proven : app.ask)({ do: "answer", id, yes });
    await app.home();
  };
  const view = matter.kind === "copy" ? copy(app, matter) : matter.kind === "wallet" ? newWallet(matter, answer) : await looserRules(app, matter, answer);
  return { back: app.back, ...view };
}
proposal.live = true;
proposal.dated = true;
