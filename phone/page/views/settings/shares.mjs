// A change of nodes: who will hold each key, and how far the new shares have got.
import { banner, button, card, details, el, facts, notice } from "../../dom.mjs";
import { has, t } from "../../text.mjs";
import { names, oneOf, quoted, short } from "../../words.mjs";
import { bullets, onComputer, technical } from "../technical.mjs";

const holders = ({ wallet, before, t_before: old, after, t_after: needed }, isMade) =>
  card(el("h2", {}, t(isMade ? "shares.holds" : "shares.will-hold", { wallet })),
    el("p", {}, el("b", {}, t("shares.any", { t: needed, n: after.length })), " ", names(after)),
    before.length > 0 && el("p", { class: "soft" }, t(isMade ? "shares.before" : "shares.now", { t: old, names: names(before) })));

const limit = () => card(el("h2", {}, t("shares.limit")), el("p", {}, t("shares.limit.text")), onComputer([t("shares.limit.command")]));

const newcomer = ({ name, policy, known_as: known }) =>
  notice(known ? "info" : "warn", el("p", {}, t(known ? "shares.rules.known" : "shares.rules.unknown", { name })),
    details(facts([[t("rules.fingerprint"), el("code", {}, short(policy))], [t("shares.rules"), known && technical(known)]])));

function warning(line, risk) {
  const isWorded = risk && has(`shares.risk.${risk.code}`);
  return notice("bad", el("p", {}, isWorded ? t(`shares.risk.${risk.code}`, risk) : technical(line)), line.includes("`") && onComputer([line]));
}

const leftOut = (one) => notice("wait", el("p", {}, t("shares.left-out", one)), onComputer([one.why, one.do]));

// What an owner must read before agreeing to a change of nodes.
export const terms = (nodes) => [
  nodes.keys.map((one) => holders(one)),
  nodes.newcomers.map(newcomer),
  nodes.left_out.map(leftOut),
  nodes.warnings.map((line, at) => warning(line, nodes.risks?.[at])),
  limit(),
];

export const unreviewed = (nodes) => nodes?.unreviewed && [
  notice("bad", t("shares.unreviewed")),
  el("label", { class: "choice" }, el("input", { type: "checkbox", id: "unreviewed" }), el("span", {}, t("shares.unreviewed.accept"))),
];

// Return the field that acknowledges `unreviewed`. Throw if its box is on the screen and not ticked.
export function accepted() {
  const box = document.querySelector("#unreviewed");
  if (!box) return {};
  if (box.checked) return { accept_unreviewed: true };
  box.focus();
  throw new Error(t("shares.unreviewed.tick"));
}

// What a recovered phone must do before the next change of nodes, as the children of a block.
export const newWords = (name) => [el("span", {}, t("shares.new-words")), onComputer([t("shares.new-words.command", { name })])];

export const stillHolds = ({ still_holds: wallets = [] }) => wallets.length > 0 &&
  notice("bad", t("shares.still-holds", { wallets: names(wallets.map(quoted)) }));

const isLocked = (one) => one.hold === "locked";

export const unfinished = (shown) => shown.resharings.filter((one) => isLocked(one) || !["approving", "done"].includes(one.stage));

export const needsUnlock = (shown) => shown.resharings.some(isLocked);

function summary(one) {
  if (one.stage === "done") return t("shares.stage.done");
  if (one.stage === "counts") return t("shares.stage.counts", { names: names(one.unacknowledged) });
  if (one.failed || one.stage === "approving") return t(one.failed ? "shares.stage.failed" : "shares.stage.approving");
  if (one.stage === "receiving" && one.not_certified.length) return t("shares.stage.receiving", { names: names(one.not_certified) });
  if (!one.not_dealt.length) return t("shares.stage.working");
  const count = one.holders.t_before - one.dealt.length;
  return t(count < one.not_dealt.length ? "shares.stage.dealing.some" : "shares.stage.dealing", { count, names: names(one.not_dealt) });
}

// The home view's way to the progress, which is a prompt if only this phone's unlock is missing.
export function shareNews(app, shown) {
  const [first] = unfinished(shown), go = () => app.go("shares");
  if (!first) return false;
  return needsUnlock(shown) ? banner("asks", t("shares.title.locked"), t("shares.unlock.short"), go)
    : banner(first.failed ? "bad" : "wait", t("shares.title.open"), summary(first), go);
}

// What to do, most urgent first. The node's own advice has the commands, and the rarer cases.
function steps(shown, one) {
  const { stage, hold } = one, isMoving = !one.failed && stage !== "done";
  const awaited = stage === "counts" ? one.unacknowledged : stage === "receiving" ? one.not_certified : [];
  return [
    ...one.liars.map(({ node }) => t("shares.do.liar", { name: node })),
    ...one.declined.map(({ node }) => t("shares.do.declined", { name: node })),
    shown.older_nodes.length > 0 && t("shares.do.update", { names: names(shown.older_nodes) }),
    one.failed && t("shares.do.failed"),
    has(`shares.hold.${hold}`) && t(`shares.hold.${hold}`),
    stage === "counts" && t("shares.do.keep"),
    isMoving && one.not_dealt.length > 0 && t("shares.do.deal", { names: oneOf(one.not_dealt) }),
    isMoving && awaited.length > 0 && t("shares.do.reach", { names: names(awaited) }),
    stage === "done" && t("shares.do.backup"),
  ].filter(Boolean);
}

function progress(app, shown, one) {
  // The commands' advice for a phone's own holds does not fit a phone.
  const advice = one.next_steps.filter((line) => app.state.desk || !one.own_steps.includes(line));
  const todo = steps(shown, one), { wallet } = one.holders;
  const parts = [["dealt", one.dealt], ["not-dealt", one.not_dealt], ["not-received", one.stage === "receiving" ? one.not_certified : []], ["not-confirmed", one.unacknowledged]]
    .filter(([, who]) => who.length);
  return [
    notice(one.failed ? "bad" : one.stage === "done" ? "good" : "wait", summary(one)),
    one.was_stolen && notice("bad", t("shares.risk.stolen", { wallet })),
    one.hold === "forgot" && !app.state.desk && notice("bad", newWords(shown.me)),
    todo.length + advice.length > 0 && !isLocked(one) && card(el("h2", {}, t("shares.do")), bullets(todo),
      one.stage === "done" && app.state.role === "node" && app.has("backup") && button(t("safety.backup"), () => app.go("backup", { wallet }), "no"),
      onComputer(advice)),
    holders(one.holders, ["counts", "done"].includes(one.stage)),
    parts.length > 0 && details(facts(parts.map(([key, who]) => [t(`shares.${key}`), names(who)]))),
  ];
}

export async function shares(app) {
  const shown = await app.ask({ do: "members" }), mustUnlock = needsUnlock(shown);
  const open = unfinished(shown), listed = open.length ? open : shown.resharings.filter((one) => one.stage === "done");
  if (!listed.length) return { title: t("shares.title.none"), back: app.home };
  const unlock = async () => {
    await app.proven({ do: "deal" });
    await app.again();
  };
  return {
    title: t(`shares.title.${mustUnlock ? "locked" : open.length ? "open" : "done"}`),
    lead: t(mustUnlock ? "shares.lead.locked" : "shares.lead"),
    back: app.home,
    body: [stillHolds(shown), listed.map((one) => progress(app, shown, one))],
    acts: [mustUnlock ? button(t("shares.unlock"), unlock, "yes key") : !open.length && button(t("do.done"), app.home)],
  };
}
shares.live = true;
