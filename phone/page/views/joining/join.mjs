// From the invitation to pairing: creates this phone's passkey and seed.
import { banner, button, card, command, el, field, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { make, unlock } from "../../passkey.mjs";
import { PHONE_OPTIONS, wasMember } from "../../system.mjs";
import { t } from "../../text.mjs";
import { coins } from "../../words.mjs";
import { offered, otherWallet, toWaiting } from "./admission.mjs";
import { PAIRING, addressWarning, atField, explained, forgetLink } from "./joining.mjs";
import { linkField, linkOf, wasOpenedByLink } from "./links.mjs";
import { mainnet } from "./mainnet.mjs";
import { firstPaper, missedPaper } from "./paper.mjs";
import { byPhrase } from "./rewrap.mjs";
import { sit } from "./table.mjs";

const NAMES = ["phone", "offline", "laptop", "office", "spare"];
const wanted = () => (/^#j=/.test(location.hash) ? location.hash : "");

// Only an invitation goes into the URL, where it outlasts a reload. Another link there would count as having opened the page.
function open(app, link) {
  if (!link.startsWith("#j=")) return app.state.admission ? notForWaiting(app, link) : app.go("recover", { link });
  history.replaceState(history.state, "", link);
  return app.go("join", {}, { replace: true });
}

const invitationOf = (text) => linkOf(text, "join.link.invalid");

// Return the reply to `look`, or `{error}`.
async function look(app, link) {
  try {
    return await app.phone.act("look", { link: invitationOf(link) });
  } catch (error) {
    return { error };
  }
}

const notForWaiting = (app, link) =>
  (link.startsWith("#d=") ? app.go("moved", { link }, { replace: true }) : toWaiting(app, { badLink: t("admit.link.restores") }));

// A phone that waits for a change of members.
async function waiting(app, link, anew) {
  if (wasOpenedByLink()) return notForWaiting(app, location.hash);
  if (!link) return anew ? uninvited(app) : toWaiting(app);
  if ((await app.phone.act("admitted")).admitted) return toWaiting(app);
  const found = await look(app, link);
  if (found.error) return toWaiting(app, { badLink: explained(found.error) });
  return found.offer ? invitation(app, link, found) : otherWallet(app);
}

export async function join(app, { anew, incoming }) {
  const link = wanted();
  if (app.state.admission) return waiting(app, link, anew);
  const mayRecover = app.state.stage === "new" || app.state.unused;
  if (mayRecover && wasOpenedByLink()) return app.go("recover", {}, { replace: true });
  const found = link && (await look(app, link));
  // A pairing can be resumed even if its server no longer answers, or is full.
  if (app.state.stage === "joining" && !found.offer && found.error?.field !== "link") return goOn(app, link, found.network);
  if (!link) return uninvited(app, incoming);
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

// `incoming` is an invitation that another app has opened.
function uninvited(app, incoming) {
  const take = async (text) => {
    const link = invitationOf(text);
    if (link.startsWith("#j=") && app.state.stage === "new") await atField("link", () => app.phone.act("look", { link }));
    await open(app, link);
  };
  return {
    title: t("join.title"),
    lead: t("join.lead"),
    body: [
      app.state.stage === "new" && wasMember() && banner("bad", t("join.emptied"), t("join.emptied.lead"), () => app.go("recover")),
      incoming && notice("warn", t("link.invitation")),
      card(
        el("p", {}, t("join.how")),
        linkField({ label: t("join.link"), hint: t("join.valid"), value: incoming, take, scanLabel: t("join.scan"), scanKind: "" }),
        button(t("do.continue"), () => take(typed("link")), "quiet")),
      command(`assent start ${PHONE_OPTIONS}`, t("join.how.computer")),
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
    firstPaper(app, { words, secret, step: PAIRING.paper, network }, () => void sit(app, link, secret));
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

// `network` is that of the invitation `link`, if its server answers.
function goOn(app, link, network) {
  const again = async () => {
    const name = typedName(), pasted = !link && typed("link") && invitationOf(typed("link"));
    const found = pasted && (await atField("link", () => app.phone.act("look", { link: pasted })));
    if (found?.offer) return open(app, pasted);
    const secret = await unlock(app.state.passkey);
    const joins = found?.network ?? network ?? app.state.network;
    return missedPaper(app, { secret, step: PAIRING.paper, network: joins }, () => void sit(app, link || pasted, secret, name));
  };
  return {
    name: "resume",
    title: t("join.resume.title"),
    lead: t("join.resume.lead"),
    body: [card(nameField(t("join.name.again"), app.state.name), !link && linkField({ label: t("join.link"), hint: t("join.link.again"), scanLabel: t("join.scan") }))],
    acts: [button(t("do.continue"), again, "key"), app.state.unused && button(t("recover.title"), () => app.go("recover"), "quiet"), byPhrase(app)],
  };
}
