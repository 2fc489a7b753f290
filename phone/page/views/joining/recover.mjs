// Restores a lost phone's share on a new phone, or on this one after its storage was cleared.
import { button, card, command, el, facts, field, folded, notice, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { make, unlock } from "../../passkey.mjs";
import { PHONE_OPTIONS, isApp } from "../../system.mjs";
import { t } from "../../text.mjs";
import { addressWarning, connecting, explained, forgetLink } from "./joining.mjs";
import { gatewayAddress, linkField, linkOf, wasOpenedByLink } from "./links.mjs";
import { phraseField, typedPhrase } from "./phrase.mjs";

const FIELDS = { "seed-phrase-length": "words", "seed-phrase-word": "words", "seed-phrase-checksum": "words", "wrong-seed": "words", "invalid-backup": "file" };

const consequences = (app, name = "NAME") => [
  app.state.unused && notice("warn", t("recover.replaces")),
  notice("warn", t("recover.alone")),
  el("p", { class: "soft" }, t("recover.payees"), " ", t("recover.new-words")),
  folded(t("recover.later"), el("p", {}, t("recover.later.how")), el("p", {}, t("join.replace.limit")),
    command(`assent member replace ${name} --lost ${PHONE_OPTIONS}`, t("join.replace.how"))),
];

// `link` was scanned or pasted, or is "".
const unusable = (app, error, link) => ({
  title: t("recover.unusable.title"),
  back: link && app.back,
  body: [notice("bad", error.message), link ? el("p", {}, t("recover.unusable.next")) : notice("warn", t("recover.by-url"))],
  acts: [
    error.field !== "link" && button(t("do.retry"), app.again),
    link && button(t("recover.by-words"), () => app.go("recover", { link: link.replace(/^#r=([^/]*).*/, "#d=$1") }, { replace: true }), "quiet"),
  ],
});

// Return the lost phone that `link` restores, `{error}`, or false if it is only an address.
async function keptAt(app, link) {
  try {
    return link.startsWith("#r=") && (await app.phone.act("kept", { link: linkOf(link) }));
  } catch (error) {
    return { error };
  }
}

async function restore(app, given) {
  await app.phone.act("recover", { file: "", words: "", ...given, secret: given.secret.slice() });
  forgetLink();
  await app.known();
  await connecting(app, () => app.phone.act("live", { secret: given.secret }));
  // A backup file has no pin, and the app connects to no address without one.
  await app.go(isApp && !given.link ? "moved" : app.state.restored_policy ? "restored" : "home", {}, { replace: true });
}

// Whoever makes a link chooses the page that it opens, so such a page never asks for the seed phrase.
// It may use the passkey, which works only at the address that it was made for.
export async function recover(app, { link: scanned = "", byWords }) {
  const isByUrl = wasOpenedByLink(), link = isByUrl ? location.hash : scanned;
  const kept = await keptAt(app, link);
  if (kept.error) return unusable(app, kept.error, isByUrl ? "" : link);
  if (isByUrl && !kept) return { title: t("recover.by-url.title"), body: [notice("warn", t("recover.by-url"))] };
  if (!isByUrl && (!kept || byWords || isApp)) return fromWords(app, link, kept);
  return {
    title: t("recover.named", { name: kept.name }),
    lead: t("recover.passkey.lead"),
    back: !isByUrl && app.back,
    body: [isByUrl && notice("info", t("recover.by-url")), consequences(app, kept.name)],
    acts: [
      button(t("recover.restore"), async () => restore(app, { link, passkey: kept.passkey, secret: await unlock(kept.passkey) }), "key"),
      !isByUrl && button(t("recover.by-words"), () => app.go("recover", { link, byWords: true }), "quiet"),
    ],
  };
}

function restoreLinkOf(text) {
  const link = linkOf(text);
  if (link.startsWith("#j=")) throw new Failure(t("recover.link.invitation"), { field: "link" });
  return link;
}

function linkCard(app) {
  const take = (text) => app.go("recover", { link: restoreLinkOf(text) });
  return [
    card(linkField({ label: t("recover.link"), take }), button(t("recover.link.use"), () => take(typed("link")), "quiet")),
    command("assent phone link NAME", t("recover.link.how")),
  ];
}

function fromWords(app, scanned, kept) {
  let passkey; // one for all tries
  const go = async () => {
    const link = scanned || (typed("link") && restoreLinkOf(typed("link")));
    const [file] = kept ? [] : document.getElementById("file").files;
    if (!link.startsWith("#r=") && !file) throw new Failure(t("recover.file.missing"), { field: "file" });
    const words = typedPhrase();
    const made = passkey ? { passkey, secret: await unlock(passkey) } : await make(kept.name ?? "phone");
    passkey = made.passkey;
    await restore(app, { ...made, link, words, file: file ? await file.text() : "" }).catch((error) => {
      throw FIELDS[error.code] ? new Failure(explained(error), { field: FIELDS[error.code] }) : error;
    });
  };
  return {
    title: kept ? t("recover.named", { name: kept.name }) : t("recover.title"),
    lead: t(kept ? "recover.words.lead" : "recover.file.lead"),
    back: app.back,
    body: [
      !scanned && linkCard(app),
      card(
        scanned.startsWith("#d=") && facts([[t("recover.address"), gatewayAddress(scanned.slice(3))]]),
        !kept && field("file", t("recover.file"), t("recover.file.hint"), { type: "file", accept: ".json,.txt,.html,application/json,text/plain,text/html" }),
        phraseField()),
      addressWarning(),
      consequences(app, kept.name),
    ],
    acts: [button(t("recover.restore"), go, "key")],
  };
}
