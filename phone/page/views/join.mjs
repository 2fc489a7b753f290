// From the invitation to pairing: creates this phone's passkey and seed.
import { button, card, command, el, field, notice, typed } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { make, unlock } from "../passkey.mjs";
import { scan } from "../scan.mjs";
import { t } from "../text.mjs";
import { coins } from "../words.mjs";
import { offered, otherWallet, toWaiting } from "./admission.mjs";
import { PAIRING, addressWarning, atField, explained, forgetLink } from "./joining.mjs";
import { mainnet } from "./mainnet.mjs";
import { firstPaper, missedPaper } from "./paper.mjs";
import { sit } from "./table.mjs";

const NAMES = ["phone", "offline", "laptop", "office", "spare"];
const wanted = () => (/^#j=/.test(location.hash) ? location.hash : "");

// Parse a pasted invitation: the whole link, or only its fragment.
function linkOf(text) {
  const found = /(?:^|#)([jrd]=\S+)/.exec(text.trim());
  if (!found) throw new Failure(t("join.link.invalid"), { field: "link" });
  return `#${found[1]}`;
}

function open(app, link) {
  history.replaceState(history.state, "", link);
  return app.go("join", {}, { replace: true });
}

// A phone that waits for a change of members.
async function waiting(app, link, anew) {
  if (location.hash.startsWith("#d=")) return app.go("moved", {}, { replace: true });
  if (location.hash.startsWith("#r=")) return toWaiting(app, { badLink: t("admit.link.restores") });
  if (!link) return anew ? uninvited(app) : toWaiting(app);
  if ((await app.phone.act("admitted")).admitted) return toWaiting(app);
  const found = await app.phone.act("look", { link }).catch((error) => ({ error }));
  if (found.error) return toWaiting(app, { badLink: explained(found.error) });
  return found.offer ? invitation(app, link, found) : otherWallet(app);
}

export async function join(app, { anew }) {
  const link = wanted();
  if (app.state.admission) return waiting(app, link, anew);
  const mayRecover = app.state.stage === "new" || app.state.unused;
  if (mayRecover && /^#[rd]=/.test(location.hash)) return app.go("recover", {}, { replace: true });
  const found = link && (await app.phone.act("look", { link }).catch((error) => ({ error })));
  // A pairing can be resumed even if its server no longer answers, or is full.
  if (app.state.stage === "joining" && !found.offer) return goOn(app, link);
  if (!link) return uninvited(app);
  return found.error ? unusable(app, found.error) : invitation(app, link, found);
}

function invitation(app, link, found) {
  if (found.mainnet) return mainnet(app, found.mainnet, () => app.go("join", {}, { replace: true }));
  return (found.offer ? offered : invited)(app, link, found);
}

const unusable = (app, error) => ({
  name: "bad-invitation",
  title: t("join.unusable.title"),
  body: [notice("bad", explained(error)), el("p", {}, t("join.unusable.safe"))],
  acts: [
    button(t("join.link.another"), () => {
      forgetLink();
      return app.again();
    }),
    button(t("do.retry"), app.again, "quiet"),
  ],
});

function uninvited(app) {
  const take = async (text) => {
    const link = linkOf(text);
    if (link.startsWith("#j=") && app.state.stage === "new") await atField("link", () => app.phone.act("look", { link }));
    await open(app, link);
  };
  const scanned = async () => {
    const text = await scan();
    document.getElementById("link").value = text;
    if (text) await take(text);
  };
  return {
    title: t("join.title"),
    lead: t("join.lead"),
    body: [
      card(el("p", {}, t("join.how")), button(t("join.scan"), scanned),
        field("link", t("join.link"), t("join.valid"), { inputmode: "url" }), button(t("do.continue"), () => take(typed("link")), "quiet")),
      command("assent start --phone", t("join.how.computer")),
    ],
    acts: [app.state.admission ? button(t("admit.keep-waiting"), () => toWaiting(app), "quiet") : button(t("recover.title"), () => app.go("recover"), "quiet")],
  };
}

const nameField = (hint, value) => field("name", t("join.name"), hint, { value, maxlength: 31 });

function typedName(taken = []) {
  const name = typed("name");
  if (!/^[a-z0-9][a-z0-9-]*$/.test(name)) throw new Failure(t("join.name.invalid"), { field: "name" });
  if (taken.includes(name)) throw new Failure(t("error.name-taken"), { field: "name" });
  return name;
}

function invited(app, link, { network, names: there, host }) {
  const treasurer = el("input", { type: "checkbox", id: "treasurer" });
  let made; // one passkey for all tries
  const begin = async () => {
    const name = typedName(there), role = treasurer.checked ? "person" : "node";
    made ??= await make(name);
    const { passkey, secret } = made;
    const { words } = await app.phone.act("create", { secret: secret.slice(), passkey, name, role }).catch((error) => {
      throw error.code === "name-like-code" ? new Failure(error.message, { field: "name" }) : error;
    });
    await app.known();
    firstPaper(app, { words, secret, step: PAIRING.paper }, () => void sit(app, link, secret));
  };
  return {
    name: "invited",
    step: PAIRING.key,
    title: t("join.invited.title", { host }),
    lead: t("join.invited.lead", { coins: coins(network) }),
    body: [
      card(nameField(t("join.name.hint"), NAMES.find((one) => !there.includes(one)) ?? ""),
        el("label", { class: "choice" }, treasurer, el("span", {}, el("b", {}, t("join.treasurer")), el("small", {}, t("join.treasurer.hint"))))),
      el("p", { class: "soft" }, t("join.passkey")),
      addressWarning(),
    ],
    acts: [button(t("join.begin"), begin, "key")],
  };
}

function goOn(app, link) {
  const again = async () => {
    const name = typedName(), pasted = !link && typed("link") && linkOf(typed("link"));
    if (pasted && (await atField("link", () => app.phone.act("look", { link: pasted }))).offer) return open(app, pasted);
    const secret = await unlock(app.state.passkey);
    return missedPaper(app, { secret, step: PAIRING.paper }, () => void sit(app, link || pasted, secret, name));
  };
  return {
    name: "resume",
    title: t("join.resume.title"),
    lead: t("join.resume.lead"),
    body: [card(nameField(t("join.name.again"), app.state.name), !link && field("link", t("join.link"), t("join.link.again"), { inputmode: "url" }))],
    acts: [button(t("do.continue"), again, "key"), app.state.unused && button(t("recover.title"), () => app.go("recover"), "quiet")],
  };
}
