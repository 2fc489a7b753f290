// The members of the cluster, and the changes to them that wait for an answer.
import { button, card, el, facts, icon, notice } from "../dom.mjs";
import { length, names, plain, sentence, short } from "../words.mjs";
import { save } from "./backup.mjs";
import { accepted, edits, newWords, shareNews, shares, stillHolds, terms, unfinished, unreviewed } from "./shares.mjs";

const KINDS = { node: "holds a share", person: "approves", client: "asks to pay", viewer: "only looks", coordinator: "passes messages on" };

const age = (ms) => (ms < 60_000 ? "under a minute" : length(ms - (ms % 60_000)));

const banner = (app, one) =>
  el("button", { type: "button", class: "ask", onclick: () => app.go("membership", { id: one.id }) },
    el("b", {}, `${one.proposer} wants to change ${one.nodes ? "who holds the key" : "the members"}`), el("span", {}, sentence(one.lines[0])),
    el("span", { class: "soft" }, !one.needs_answer ? "Under way" : one.answer ? "Approve it once more" : "Waits for you"), icon("next"));

// What the home view says about the members.
export function memberNews(app, shown) {
  const coordinators = shown.members.filter((one) => one.kind === "coordinator").map((one) => one.name);
  const dealing = unfinished(shown).flatMap((one) => one.changes);
  if (shown.removed && !dealing.length && !stillHolds(shown)) return notice("bad", "This phone has been removed from the members, and has no say any more.");
  const asks = [shareNews(app, shown), ...shown.changes.filter((one) => one.needs_answer || !dealing.includes(one.id)).map((one) => banner(app, one))];
  return [
    stillHolds(shown) || (shown.removed && notice("wait", "This phone has been removed, but the change may still need it. Keep it until “assent member list” on another device says that the change is done.")),
    shown.cut_off && notice("bad",
      el("p", {}, `The first device was replaced, so this phone hears nothing. Run “assent phone link” on ${coordinators.join(" or ")}, and use its link here.`),
      button("Enter the link", () => app.go("moved"), "no")),
    asks.some(Boolean) && el("div", { class: "asks" }, asks),
  ];
}

function member(app, shown, one) {
  const may = shown.suspended !== null && !one.suspended && one.name !== shown.me;
  return card(
    el("h2", {}, one.name, el("small", {}, one.name === shown.me ? "this phone" : KINDS[one.kind]), one.suspended && el("span", { class: "badge bad" }, "suspended here")),
    facts([
      ["Roles", one.kind === "person" && names(one.roles)],
      ["Belongs to", one.person],
      ["Does not count yet in", names(one.not_counted_in)],
      ["Removed, but still counts in", names(one.kept_in)],
    ]),
    may && button(`Suspend ${one.name}`, () => app.go("suspend", { name: one.name, identity: one.identity }), "quiet"),
  );
}

function files(app) {
  const file = el("input", { type: "file", id: "members-file", accept: ".json,application/json" });
  const load = async () => {
    if (!file.files.length) throw new Error("Choose the file that “assent member export” wrote.");
    await app.ask({ do: "import-members", file: await file.files[0].text() });
    await app.again();
  };
  return card(
    el("h2", {}, "Without the first device"),
    el("p", { class: "soft" }, "A members file carries changes and answers between this phone and “assent member export” or “import”."),
    el("div", { class: "field" }, el("label", { for: file.id }, "A members file"), file),
    button("Load it", load, "quiet"),
    button("Save this phone's file", async () => save((await app.ask({ do: "export-members" })).file, `members-${app.state.name}`), "quiet"));
}

export async function members(app) {
  const shown = await app.ask({ do: "members" });
  const gone = shown.former.filter((one) => !one.kept_in.length).map((one) => one.name);
  return {
    title: "Members",
    lead: `Epoch ${shown.epoch}. A change needs the owners of ${shown.quorum} devices that hold a share.`,
    back: app.home,
    body: [
      memberNews(app, shown),
      shown.needs_new_words && notice("wait", newWords(shown.me)),
      !unfinished(shown).length && shown.resharings.some((one) => one.stage === "done") && button("See the last change of nodes", () => app.go("shares"), "quiet"),
      shown.unacknowledged.length > 0 && notice("wait", `Not yet confirmed by ${names(shown.unacknowledged)}, which may still obey removed members.`),
      [...shown.members, ...shown.former.filter((one) => one.kept_in.length)].map((one) => member(app, shown, one)),
      gone.length > 0 && card(facts([["Removed", names(gone)]])),
      files(app),
    ],
  };
}
members.live = true;

export async function suspend(app, { name, identity }) {
  const go = async () => {
    await app.proven({ do: "suspend-member", member: identity });
    app.back();
  };
  return {
    title: `Suspend ${name}?`,
    lead: `This phone then signs nothing with ${name} or for it. The other devices decide for themselves.`,
    back: app.back,
    body: [notice("wait", "It takes effect at once. Ending it takes as long as loosening the policy."),
      el("p", { class: "soft" }, "If a whole device is gone, also suspend the client and the coordinator that ran on it.")],
    acts: [button("Suspend it", go, "no")],
  };
}

// The phone cannot count a delay safely, so it says where each age comes from.
function timing({ delay }, { ages }) {
  const reported = ages.map((one) => [`Its age, says ${one.node}`, age(one.age_ms)]);
  if (!delay) return ages.length > 0 && card(facts(reported));
  if (!delay.long_ms) return false;
  return card(
    facts([
      ...reported,
      ["Its age, by this phone's clock", ages.every((one) => one.age_ms !== delay.age_ms) && age(delay.age_ms)],
      ["Delay", length(delay.reasons.length ? delay.long_ms : delay.short_ms)],
      ["Still to wait", delay.wait_ms ? length(delay.wait_ms) : "nothing, if that age is true"],
    ]),
    delay.reasons.length > 0 && delay.long_ms > delay.short_ms && el("p", { class: "soft" }, `It is longer than ${length(delay.short_ms)} because ${delay.reasons.join("; ")}.`));
}

function effect({ wallet, before, after, warnings }) {
  const changed = before.flatMap((line, at) => (line === after[at] ? [] : [["Now", plain(line)], ["After", plain(after[at])]]));
  return [changed.length > 0 && card(el("h2", {}, wallet), facts(changed)), warnings.map((line) => notice("wait", sentence(line)))];
}

function advice(one, isSigned) {
  if (isSigned) return "This phone has signed it.";
  if (!one.delay) return one.answer ? `You ${one.answer} it.` : "The devices that hold a share count your answer.";
  if (!one.delay.wait_ms && one.nodes) return "Approving signs it and lets this phone deal its share, which cannot be taken back.";
  if (!one.delay.wait_ms) return "Approving signs it, which cannot be taken back.";
  return one.answer === "approved" ? "You approved it. Approve it once more when the delay is over." : "This phone signs it only if you approve it again when the delay is over.";
}

export async function membership(app, { id }) {
  const shown = await app.ask({ do: "members" });
  const one = shown.changes.find((known) => known.id === id);
  const isDealt = shown.resharings.some((known) => known.changes.includes(id) && known.stage !== "approving");
  if (isDealt && (!one || (one.answer === "approved" && !one.needs_answer))) return shares(app);
  if (!one) return { title: "This has ended", lead: "The change was made or withdrawn.", acts: [button("See the members", () => app.go("members", {}, { replace: true }))] };
  const review = await app.ask({ do: "review-members", id });
  const isSigned = one.signed.includes(shown.me);
  const answer = (yes) => async () => {
    const said = { do: "answer-members", id, yes, ...(yes && accepted()) };
    await (yes ? app.proven(said) : app.ask(said));
    await app.again();
  };
  const mayApprove = !one.void && !review.harm && (one.needs_answer || one.answer === "refused");
  return {
    title: one.nodes ? "Change who holds the key?" : "Change the members?",
    lead: `${one.proposer} proposes it. ${advice(one, isSigned)}`,
    back: app.home,
    body: [
      card(el("ul", { class: "prose" }, edits(one.lines, one.nodes).map((line) => el("li", {}, sentence(line)))),
        facts([["Id", el("code", {}, short(id))], ["Approved by", names(one.approved) || "nobody"], ["Signed by", names(one.signed)], ["No receipt from", names(one.no_receipt)]])),
      one.refused.length > 0 && notice("bad", `Refused by ${names(one.refused)}. Ask why before you approve.`),
      one.void && notice("bad", `This phone will not sign it, because ${one.void}.`),
      review.harm && notice("bad", sentence(review.harm)),
      review.nodes && shown.needs_new_words && !one.removes.includes(shown.me) && notice("bad", newWords(shown.me)),
      review.nodes && terms(review.nodes),
      review.words.length > 0 && card(el("h2", {}, "The fingerprint"), el("p", { class: "words" }, review.words.join(" ")),
        el("p", { class: "soft" }, "Approve only if the newcomer's own screen shows the same words.")),
      timing(one, review),
      review.wallets.map(effect),
      mayApprove && one.delay && !one.answer && review.suspends.length > 0 && el("p", { class: "soft" }, `Approving suspends ${names(review.suspends)} on this phone at once.`),
      mayApprove && unreviewed(review.nodes),
    ],
    acts: [
      mayApprove && button("Approve with face or finger", answer(true), "yes"),
      !isSigned && one.answer !== "refused" && button("Refuse", answer(false), "no"),
    ],
  };
}
membership.live = true;
membership.dated = true;
