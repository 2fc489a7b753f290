// The seed phrase, which restores the share without the passkey. Two words are asked for, to check the copy.
import { button, card, el, notice, show } from "../dom.mjs";

const ASKED = [6, 18];

// Resolves once the seed phrase is written down or skipped. The browser remembers that for this passkey.
export async function paper(app, words) {
  await new Promise((done) => written(words, done));
  localStorage.paper = app.state.passkey.join();
}

// Show the seed phrase again if the page was closed while the owner copied it.
export async function missedPaper(app, secret) {
  if (!app.state.unused || localStorage.paper === app.state.passkey.join()) return;
  await paper(app, (await app.phone.act("words", { secret: secret.slice() })).words);
}

function written(words, done) {
  show({
    name: "paper",
    title: "Your seed phrase",
    lead: "These words restore this phone's share even if its passkey is lost. They are not shown again once you go on.",
    body: [
      card(el("ol", { class: "words seed" }, words.map((word) => el("li", {}, word)))),
      notice("bad", "Write them by hand. A photo of them can be stolen, and anyone who has them has this share."),
    ],
    acts: [button("I have written them down", () => checked(words, done)), button("Continue without paper", done, "quiet")],
  });
}

function checked(words, done) {
  const fields = ASKED.map((at) => {
    const input = el("input", { id: `word-${at}`, autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
    return { at, input, row: el("div", { class: "field" }, el("label", { for: input.id }, `Word ${at + 1} of your paper`), input) };
  });
  const compare = () => {
    const wrong = fields.find(({ at, input }) => input.value.trim().toLowerCase() !== words[at]);
    if (!wrong) return done();
    wrong.input.focus();
    throw new Error(`Word ${wrong.at + 1} is another one. Look at your paper, or at the words again.`);
  };
  show({
    name: "paper-check",
    title: "Type two of them from your paper",
    body: [card(fields.map(({ row }) => row))],
    acts: [button("Continue", compare), button("Show the words again", () => written(words, done), "quiet")],
  });
}
