// Restores a lost phone's share on a new phone, or on this one after its storage was cleared.
import { button, card, el, notice } from "../dom.mjs";
import { make, unlock } from "../passkey.mjs";
import { newWords } from "./shares.mjs";

const alone = () => notice("wait", "Only one phone may use this share. It cannot know what it signed before, so its limits count as used up for a while.");

const replaces = (app) => app.state.unused &&
  notice("wait", "This replaces the key that this phone made when it began to join. The seed phrase shown then restores nothing: keep the lost phone's.");

export async function recover(app, { byWords }) {
  const link = /^#[rd]=/.test(location.hash) ? location.hash : "";
  const kept = link.startsWith("#r=") && (await app.phone.act("kept", { link }));
  const bring = async (given) => {
    await app.phone.act("recover", { link, file: "", words: "", ...given, secret: given.secret.slice() });
    history.replaceState(history.state, "", location.pathname);
    await app.known();
    await app.phone.act("live", { secret: given.secret });
    await app.home();
  };
  if (!kept || byWords) return fromWords(app, kept, bring);
  return {
    title: `Bring “${kept.name}” back`,
    lead: "The first device kept a sealed copy. Its passkey opens it: on the same phone, or on a new one with the same account.",
    body: [replaces(app), alone(), el("p", { class: "soft" }, newWords(kept.name))],
    acts: [
      button("Bring it back with face or finger", async () => bring({ passkey: kept.passkey, secret: await unlock(kept.passkey) })),
      button("Use the seed phrase instead", () => app.go("recover", { byWords: true }), "quiet"),
    ],
  };
}

function fromWords(app, kept, bring) {
  const file = el("input", { type: "file", id: "file", accept: ".json,application/json" });
  const words = el("textarea", { id: "words", rows: 5, autocomplete: "off", autocapitalize: "off", autocorrect: "off", spellcheck: "false" });
  let passkey; // one for all tries
  const go = async () => {
    if (!kept && !file.files.length) throw new Error("Choose the backup of the wallet. Any of its devices has one.");
    const count = words.value.match(/[a-z]+/gi)?.length ?? 0;
    if (count !== 24) throw new Error(`These are ${count} words, and 24 are needed.`);
    const made = passkey ? { passkey, secret: await unlock(passkey) } : await make(kept.name ?? "phone");
    passkey = made.passkey;
    await bring({ ...made, words: words.value, file: kept ? "" : await file.files[0].text() });
    words.value = "";
  };
  return {
    title: "Bring a lost phone back",
    lead: kept ? `You need the seed phrase of “${kept.name}”.` : "The link of “assent phone link NAME” on the first device is the short way. Without it, this takes the wallet's backup and the seed phrase.",
    back: app.back,
    body: [
      card(!kept && el("div", { class: "field" }, el("label", { for: "file" }, "The backup of the wallet"), file),
        el("div", { class: "field" }, el("label", { for: "words" }, "Seed phrase"), words)),
      replaces(app),
      alone(),
      el("p", { class: "soft" }, newWords(kept.name ?? "NAME")),
    ],
    acts: [button("Bring it back with face or finger", go)],
  };
}
