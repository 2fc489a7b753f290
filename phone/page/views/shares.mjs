// A change of nodes: who will hold each key, and how far the new shares have got.
import { button, card, el, facts, icon, notice } from "../dom.mjs";
import { names, sentence, short } from "../words.mjs";

// Put the commands in a node's text into quotes.
const worded = (line) => sentence(line.replace(/`([^`]+)`/g, "“$1”"));

const holders = ({ wallet, before, t_before: old, after, t_after: t }, isMade) =>
  card(el("h2", {}, `Who ${isMade ? "holds" : "will hold"} the key of “${wallet}”`),
    el("p", {}, el("b", {}, `Any ${t} of these ${after.length} can spend everything: `), names(after)),
    before.length > 0 && el("p", { class: "soft" }, `${isMade ? "Before" : "Now"}: any ${old} of ${names(before)}`));

const limit = (text) => card(el("h2", {}, "Old shares keep their worth"), el("p", {}, worded(text)));

const newcomer = ({ name, policy, known_as: known }) =>
  el("p", { class: "soft" }, `The policy of the new ${name} (${short(policy)}) is ${known || "not known here, and may approve anything"}.`);

// The lines of a change, without those that `terms` shows as cards.
export const edits = (lines, nodes) => lines.filter((line) => !nodes?.keys.some(({ wallet }) => line.startsWith(`wallet ${wallet} will be held`)));

// What an owner must read before agreeing to a change of nodes.
export const terms = (nodes) => [
  nodes.keys.map((one) => holders(one)),
  nodes.newcomers.map(newcomer),
  nodes.left_out.map((one) => notice("wait", worded(`Wallet ${one.wallet} gets no new shares, because ${one.why}; ${one.do}.`))),
  nodes.warnings.map((line) => notice("bad", worded(line))),
  limit(nodes.limit),
];

export const unreviewed = (nodes) => nodes?.unreviewed && [
  notice("bad", worded(nodes.unreviewed)),
  el("label", { class: "choice" }, el("input", { type: "checkbox", id: "unreviewed" }), el("span", {}, "I accept that this protocol is unreviewed")),
];

// Return the field that acknowledges `unreviewed`. Throw if its box is on the screen and not ticked.
export function accepted() {
  const box = document.querySelector("#unreviewed");
  if (!box) return {};
  if (box.checked) return { accept_unreviewed: true };
  box.focus();
  throw new Error("Tick the box if you accept that the protocol is unreviewed.");
}

export const newWords = (name) =>
  `A recovered phone signs with its share, but needs a new seed phrase to receive another. Before the next change of nodes, replace it like a lost phone: run “assent member replace ${name} --lost --phone”, and open that link in another browser. If too few other devices are left for that, move the coins with “assent wallet move”.`;

export const stillHolds = ({ still_holds: wallets }) => wallets.length > 0 &&
  notice("bad", `This phone has been removed, but its share of ${names(wallets.map((name) => `“${name}”`))} is still in use. Keep the phone and its seed phrase until new shares are final, or those coins have moved.`);

const isLocked = (one) => one.hold === "locked";

export const unfinished = (shown) => shown.resharings.filter((one) => isLocked(one) || !["approving", "done"].includes(one.stage));

export const needsUnlock = (shown) => shown.resharings.some(isLocked);

// The home view's way to the progress, which is a prompt if only this phone's unlock is missing.
export function shareNews(app, shown) {
  const [first] = unfinished(shown);
  if (!first) return false;
  const wallets = names([...new Set(unfinished(shown).map((one) => `“${one.holders.wallet}”`))]);
  return el("button", { type: "button", class: "ask", onclick: () => app.go("shares") },
    el("b", {}, needsUnlock(shown) ? "The new shares wait for this phone" : "New shares are not final yet"),
    el("span", {}, wallets),
    el("span", { class: "soft" }, needsUnlock(shown) ? "Unlock it to go on" : worded(first.summary)), icon("next"));
}

// Replace the first device's copy of this phone as soon as other shares count, and return any error.
export function keepCopy(app, shown) {
  const counting = shown.resharings.filter((one) => ["counts", "done"].includes(one.stage));
  const state = counting.map((one) => `${one.holders.wallet} ${one.share_epoch} ${one.stage}`);
  return app.chores.every(60_000, `keep ${state}`, () => app.phone.act("keep"));
}

function progress(shown, one) {
  const isMade = ["counts", "done"].includes(one.stage);
  // The commands' advice for this phone's own holds does not fit a phone.
  const steps = one.next_steps.filter((line) => !line.startsWith(`unlock ${shown.me},`) && !line.includes(`replace ${shown.me} --new-words`));
  const rows = [
    ["Dealt", names(one.dealt)],
    ["Not dealt", names(one.not_dealt)],
    ["Not received", one.stage === "receiving" && names(one.not_certified)],
    ["Not acknowledged", names(one.unacknowledged)],
  ];
  return [
    notice(one.failed ? "bad" : one.stage === "done" ? "good" : "wait", `${worded(one.summary)}.`),
    one.hold === "forgot" && notice("bad", newWords(shown.me)),
    holders(one.holders, isMade),
    rows.some(([, value]) => value) && card(facts(rows)),
    steps.length > 0 && !isLocked(one) && card(el("h2", {}, "What to do"), el("ul", { class: "prose" }, steps.map((line) => el("li", {}, worded(line))))),
  ];
}

export async function shares(app) {
  const shown = await app.ask({ do: "members" });
  const open = unfinished(shown), listed = open.length ? open : shown.resharings.filter((one) => one.stage === "done");
  if (!listed.length) return { title: "No new shares are being dealt", back: app.home };
  const unlock = async () => {
    await app.proven({ do: "deal" });
    await app.again();
  };
  keepCopy(app, shown);
  return {
    title: needsUnlock(shown) ? "The new shares wait for this phone" : open.length ? "New shares are not final yet" : "The change is done",
    lead: needsUnlock(shown) ? "Unlock it, and keep the app open for a minute. It deals only for a change that you have approved." : "The wallet's addresses stay the same.",
    back: app.home,
    body: [stillHolds(shown), listed.map((one) => progress(shown, one)), limit(shown.limit)],
    acts: [needsUnlock(shown) ? button("Unlock with face or finger", unlock, "yes") : !open.length && button("Done", app.home)],
  };
}
shares.live = true;
