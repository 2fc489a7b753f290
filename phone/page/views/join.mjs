// From the invitation to pairing: creates this phone's passkey and seed.
import { button, card, el, field } from "../dom.mjs";
import { make, unlock } from "../passkey.mjs";
import { scan } from "../scan.mjs";
import { MONEY } from "../words.mjs";
import { offered, otherWallet, toWaiting } from "./admission.mjs";
import { mainnet } from "./mainnet.mjs";
import { firstPaper, missedPaper } from "./paper.mjs";
import { sit } from "./table.mjs";

const NAMES = ["phone", "offline", "laptop", "office", "spare"];
const wanted = () => (/^#j=/.test(location.hash) ? location.hash : "");

// Parse a pasted invitation: the whole link, or only its fragment.
function linkOf(text) {
  const found = /(?:^|#)([jrd]=\S+)/.exec(text.trim());
  if (!found) throw new Error("This is no invitation. It ends in j=, an address, and seven groups of four characters.");
  return `#${found[1]}`;
}

// A phone that waits for a change of members.
async function waiting(app, link, anew) {
  if (location.hash.startsWith("#d=")) return app.go("moved", {}, { replace: true });
  if (location.hash.startsWith("#r=")) return toWaiting(app, { badLink: "it restores a lost phone, which needs another browser." });
  if (!link) return anew ? uninvited(app) : toWaiting(app);
  if ((await app.phone.act("admitted")).admitted) return toWaiting(app);
  const found = await app.phone.act("look", { link }).catch((error) => ({ error }));
  if (found.error) return toWaiting(app, { badLink: found.error.message });
  return found.offer ? invitation(app, link, found) : otherWallet(app);
}

export async function join(app, { anew }) {
  const link = wanted();
  if (app.state.admission) return waiting(app, link, anew);
  const mayRecover = app.state.stage === "new" || app.state.unused;
  if (mayRecover && /^#[rd]=/.test(location.hash)) return app.go("recover", {}, { replace: true });
  if (app.state.stage === "joining") {
    // A pairing can be resumed even if its server no longer answers.
    const found = link && (await app.phone.act("look", { link }).catch(() => ({})));
    if (!found.offer) return goOn(app, link);
  }
  if (!link) return uninvited(app);
  return invitation(app, link, await app.phone.act("look", { link }));
}

function invitation(app, link, found) {
  if (found.mainnet) return mainnet(app, found.mainnet, () => app.go("join", {}, { replace: true }));
  return (found.offer ? offered : invited)(app, link, found);
}

function uninvited(app) {
  const form = field("link", "The invitation", "“assent start”, “assent member add” or “assent member replace” with --phone on the first device shows it, as a link and as a QR code.", { inputmode: "url" });
  const take = async () => {
    history.replaceState(history.state, "", linkOf(form.querySelector("input").value));
    await app.go("join", {}, { replace: true });
  };
  return {
    title: "Make this phone a signer",
    lead: "It will hold one share of a Bitcoin key. No single device can pay, and this one signs only what you approve.",
    body: [card(form, button("Scan its QR code", async () => { if ((form.querySelector("input").value = await scan())) await take(); }, "quiet"))],
    acts: [button("Continue", take), button("Bring a lost phone back", () => app.go("recover"), "quiet")],
  };
}

function invited(app, link, { network, names: there, wanted: count, host }) {
  const free = NAMES.find((one) => !there.includes(one)) ?? "";
  const name = field("name", "What this device is called", "Lower-case letters, digits and -; the others see it.", { value: free, maxlength: 31, pattern: "[a-z0-9][a-z0-9\\-]*" });
  const treasurer = el("input", { type: "checkbox", id: "treasurer" });
  const begin = async () => {
    const input = name.querySelector("input");
    if (!input.value || !input.checkValidity()) {
      input.focus();
      throw new Error("A name is made of a-z, 0-9 and -, and starts with a letter or digit.");
    }
    const called = input.value;
    const { passkey, secret } = await make(called);
    const { words } = await app.phone.act("create", { secret: secret.slice(), passkey, name: called, role: treasurer.checked ? "person" : "node" });
    await app.known();
    await new Promise((done) => firstPaper(app, { words, secret }, done));
    await sit(app, link, secret);
  };
  return {
    title: `${host} invites this phone`,
    lead: `To a wallet on ${network}, which is ${MONEY[network]}. ${there.length} of ${count} devices are there.`,
    body: [
      card(name),
      el("label", { class: "choice" }, treasurer, el("span", {}, el("b", {}, "I am a treasurer"), el("small", {}, "This phone approves or rejects, and holds no share."))),
      el("p", { class: "soft" }, "Your face or finger then makes the key of this phone. It leaves the phone only sealed."),
    ],
    acts: [button("Begin with face or finger", begin)],
  };
}

function goOn(app, link) {
  const form = !link && field("link", "The invitation", "Paste it again if the first device shows a new one.", { inputmode: "url" });
  const name = field("name", "What this device is called", "Change it if another device took this name.", { value: app.state.name, maxlength: 31 });
  const again = async () => {
    const typed = form && form.querySelector("input").value;
    if (typed && (await app.phone.act("look", { link: linkOf(typed) })).offer) {
      history.replaceState(history.state, "", linkOf(typed));
      await app.go("join", {}, { replace: true });
      return;
    }
    const chosen = link || (typed ? linkOf(typed) : ""), secret = await unlock(app.state.passkey);
    await new Promise((done) => missedPaper(app, { secret }, done));
    await sit(app, chosen, secret, name.querySelector("input").value);
  };
  return {
    title: "Continue pairing",
    lead: "This phone has its key already, and rejoins the pairing.",
    body: [card(name, form)],
    acts: [button("Continue with face or finger", again), app.state.unused && button("Bring a lost phone back", () => app.go("recover"), "quiet")],
  };
}
