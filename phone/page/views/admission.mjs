// Joining a running cluster as an approver or a node: the offer, the codes, a node's terms, and the wait for the others' approval.
import { address, button, card, el, facts, field, notice, show } from "../dom.mjs";
import { make, unlock } from "../passkey.mjs";
import { MONEY, names, plain, sentence, short } from "../words.mjs";
import { firstPaper, missedPaper } from "./paper.mjs";
import { accepted, edits, terms, unreviewed } from "./shares.mjs";

const busy = (title, lead) => show({ name: "admitting", title, lead, body: [el("progress", { "aria-label": title })] });

const ended = (text) => show({
  name: "not-admitted",
  title: "This phone has not joined",
  body: [notice("bad", plain(text)), el("p", {}, "It keeps its key, and can use a new invitation.")],
  acts: [button("Continue", () => location.replace(location.pathname))],
});

const waitsAlready = (app) =>
  notice("bad", `This phone already waits to join as “${app.state.name}”. Go on only if that change was withdrawn: if it is approved later, this phone cannot take that place.`);

export function toWaiting(app, args = {}) {
  history.replaceState(history.state, "", location.pathname);
  return app.go("admission", args, { replace: true });
}

const keepWaiting = (app) => button("Keep waiting", () => toWaiting(app));

// A waiting phone has opened the invitation to a new wallet.
export function otherWallet(app) {
  const giveUp = async () => {
    await app.phone.act("give-up", { secret: await unlock(app.state.passkey) });
    await app.known();
    await app.go("join", {}, { replace: true });
  };
  return {
    title: "This invitation is for a new wallet",
    body: [waitsAlready(app)],
    acts: [keepWaiting(app), button("Stop waiting, with face or finger", giveUp, "no")],
  };
}

export function offered(app, link, { network, host, offer }) {
  const key = async () => {
    if (app.state.stage !== "new") {
      const secret = await unlock(app.state.passkey);
      await new Promise((done) => missedPaper(app, { secret }, done));
      return secret;
    }
    const { passkey, secret } = await make(offer.name);
    const { words } = await app.phone.act("create", { secret: secret.slice(), passkey, name: offer.name, role: offer.kind });
    await app.known();
    await new Promise((done) => firstPaper(app, { words, secret }, done));
    return secret;
  };
  const begin = async () => {
    const secret = await key();
    busy(`Waiting for ${host}`, "Keep this page open.");
    await app.phone.act("admit", { link, secret }).then((found) => compare(app, found), (error) => ended(error.message));
  };
  return {
    title: `${host} invites this phone`,
    lead: offer.kind === "node"
      ? `To hold a share of a key on ${network}, which is ${MONEY[network]}. It gets a new seed phrase, and the wallet keeps its addresses.`
      : `To approve payments on ${network}, which is ${MONEY[network]}. This phone will hold no share.`,
    body: [app.state.admission && waitsAlready(app), card(facts([["Name", offer.name], ["Roles", names(offer.roles)]]))],
    acts: app.state.admission
      ? [keepWaiting(app), button("Begin with face or finger", begin, "no")]
      : [button("Begin with face or finger", begin)],
  };
}

// Send the owner's answer, and show what follows from it.
async function agree(app, found, act, answer) {
  busy(`Waiting for ${found.other}`, `Its owner must type this phone's code: ${found.own.join(" ")}`);
  const reply = await app.phone.act(act, answer).catch((error) => ({ error }));
  if (reply.error) return ended(reply.error.message);
  if (reply.wrong) return compare(app, found, true);
  if (reply.terms) return review(app, found, reply.terms);
  await app.known();
  return toWaiting(app);
}

const prose = (lines, kind = "") => el("ul", { class: `prose ${kind}` }, lines.map((line) => el("li", {}, line)));

const policy = ({ wallet, lines, rescue, text }) =>
  card(el("h2", {}, wallet ? `This phone's policy for “${wallet}”` : "This phone's policy"),
    prose(lines.map(sentence)),
    el("p", { class: "soft" }, "A phone also asks you about each payment that its policy allows."),
    rescue.map((to) => [el("p", {}, "A rescue sends all coins to:"), address(to)]),
    el("details", {}, el("summary", {}, "The whole policy"), prose(text.split("\n").filter((line) => line.trim()), "foreign")));

function review(app, found, { lines, nodes, policies }) {
  const no = async () => {
    await app.phone.act("differ");
    ended("You did not accept the change, so nothing was proposed.");
  };
  show({
    name: "terms",
    title: "Hold a share on these terms?",
    lead: `If ${found.other} still asks for this phone's code, it is: ${found.own.join(" ")}`,
    body: [card(prose(edits(lines, nodes).map(sentence))), terms(nodes), policies.map(policy), unreviewed(nodes)],
    acts: [button("Accept", () => agree(app, found, "admit-terms", accepted()), "yes"), button("Decline", no, "no")],
  });
}

function compare(app, found, isWrong = false) {
  const form = field("code", `Confirmation code shown on ${found.other}`, "Two words. Read them on that screen, or hear them from its owner.");
  const yes = async () => {
    const typed = form.querySelector("input").value.trim().toLowerCase();
    if (typed.split(/[\s,-]+/).length !== 2) throw new Error(`Type the confirmation code that ${found.other} shows on its own screen.`);
    const secret = await unlock(app.state.passkey);
    return agree(app, found, "admit-code", { typed, secret });
  };
  const no = async () => {
    await app.phone.act("differ");
    ended("You said that the words differ. Somebody may be between the two devices.");
  };
  show({
    name: "compare",
    title: "Do both screens show the same?",
    body: [
      isWrong && notice("bad", `${found.other} should show a different code. Look at its own screen once more.`),
      card(el("p", { class: "soft" }, "On both screens"), el("p", { class: "words" }, found.common.join(" ")),
        el("p", { class: "soft" }, "Only on this one (its confirmation code)"), el("p", { class: "words own" }, found.own.join(" ")), form),
    ],
    acts: [button("Confirm with face or finger", yes, "yes"), button("They differ", no, "no")],
  });
}

export async function admission(app, { badLink }, isOld) {
  const found = await app.phone.act("admitted");
  if (found.admitted) {
    await app.known();
    if (!isOld()) await app.go("locked", { opens: true }, { replace: true });
    return undefined;
  }
  return {
    title: "Waiting for the others' approval",
    lead: `This can take days. You may close this page, and open it again later.${found.nodes ? " It is not notified, and gets its share only once you open it." : ""}`,
    body: [
      badLink && notice("wait", `The link that you opened was not used: ${plain(badLink)}`),
      !found.is_proposed && notice("bad", "Joining was interrupted, so this change may never have been proposed. If the device that invited this phone does not list the id below, use a new invitation."),
      card(edits(found.lines, found.nodes).map((line) => el("p", {}, sentence(line))), facts([["Id", el("code", {}, short(found.id))]])),
      card(el("h2", {}, "The fingerprint"), el("p", { class: "words" }, found.words.map((word, at) => `${at + 1}.\u00a0${word}`).join(" ")),
        el("p", { class: "soft" }, "Show or read these words to everybody who approves the change.")),
      found.nodes && terms(found.nodes),
      found.trouble && notice("wait", plain(found.trouble)),
    ],
    acts: [
      button("The first device has moved", () => app.go("moved"), "quiet"),
      button("Use a new invitation", () => app.go("join", { anew: true }), "quiet"),
    ],
  };
}
admission.live = true;
