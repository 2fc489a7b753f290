// Restores a lost phone's share on a new phone, or on this one after its storage was cleared.
import { button, card, command, el, field, folded, notice } from "../dom.mjs";
import { Failure } from "../errors.mjs";
import { make, unlock } from "../passkey.mjs";
import { t } from "../text.mjs";
import { addressWarning, connecting, explained, forgetLink } from "./joining.mjs";

const FIELDS = { "seed-phrase-length": "words", "seed-phrase-word": "words", "seed-phrase-checksum": "words", "wrong-seed": "words", "invalid-backup": "file" };

const consequences = (app, name = "NAME") => [
  app.state.unused && notice("warn", t("recover.replaces")),
  notice("warn", t("recover.alone")),
  el("p", { class: "soft" }, t("recover.new-words")),
  folded(t("recover.later"), el("p", {}, t("recover.later.how")), el("p", {}, t("join.replace.limit")),
    command(`assent member replace ${name} --lost --phone`, t("join.replace.how"))),
];

const unusable = (app, error) => ({
  title: t("recover.unusable.title"),
  body: [notice("bad", error.message), el("p", {}, t("recover.unusable.next"))],
  acts: [
    button(t("do.retry"), app.again),
    button(t("recover.by-words"), () => {
      history.replaceState(history.state, "", location.hash.replace(/^#r=([^/]*).*/, "#d=$1"));
      return app.again();
    }, "quiet"),
  ],
});

export async function recover(app, { byWords }) {
  const link = /^#[rd]=/.test(location.hash) ? location.hash : "";
  const kept = link.startsWith("#r=") && (await app.phone.act("kept", { link }).catch((error) => ({ error })));
  if (kept.error) return unusable(app, kept.error);
  const bring = async (given) => {
    await app.phone.act("recover", { link, file: "", words: "", ...given, secret: given.secret.slice() });
    forgetLink();
    await app.known();
    await connecting(app, () => app.phone.act("live", { secret: given.secret }));
    await app.home();
  };
  if (!kept || byWords) return fromWords(app, kept, bring);
  return {
    title: t("recover.named", { name: kept.name }),
    lead: t("recover.passkey.lead"),
    body: consequences(app, kept.name),
    acts: [
      button(t("recover.restore"), async () => bring({ passkey: kept.passkey, secret: await unlock(kept.passkey) }), "key"),
      button(t("recover.by-words"), () => app.go("recover", { byWords: true }), "quiet"),
    ],
  };
}

const wordsField = (input) =>
  el("div", { class: "field" }, el("label", { for: input.id }, t("recover.words")), input,
    el("p", { id: "words-fault", class: "field-fault", role: "alert" }), el("small", { id: "words-hint" }, t("recover.words.hint")));

function fromWords(app, kept, bring) {
  const words = el("textarea", {
    id: "words", rows: 5, autocomplete: "off", autocapitalize: "off", autocorrect: "off", spellcheck: "false", "aria-describedby": "words-fault words-hint",
  });
  let passkey; // one for all tries
  const go = async () => {
    const [file] = kept ? [] : document.getElementById("file").files;
    if (!kept && !file) throw new Failure(t("recover.file.missing"), { field: "file" });
    const count = words.value.match(/[a-z]+/gi)?.length ?? 0;
    if (count !== 24) throw new Failure(t("recover.words.count", { count }), { field: "words" });
    const made = passkey ? { passkey, secret: await unlock(passkey) } : await make(kept.name ?? "phone");
    passkey = made.passkey;
    await bring({ ...made, words: words.value, file: file ? await file.text() : "" }).catch((error) => {
      throw FIELDS[error.code] ? new Failure(explained(error), { field: FIELDS[error.code] }) : error;
    });
    words.value = "";
  };
  return {
    title: kept ? t("recover.named", { name: kept.name }) : t("recover.title"),
    lead: t(kept ? "recover.words.lead" : "recover.file.lead"),
    back: app.back,
    body: [
      !kept && command("assent phone link NAME", t("recover.link.how")),
      card(!kept && field("file", t("recover.file"), t("recover.file.hint"), { type: "file", accept: ".json,.txt,.html,application/json,text/plain,text/html" }), wordsField(words)),
      addressWarning(),
      consequences(app, kept.name),
    ],
    acts: [button(t("recover.restore"), go, "key")],
  };
}
