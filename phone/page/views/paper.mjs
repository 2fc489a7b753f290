// The 24 words, for getting the share back without this phone's passkey. Two are asked for, so that they are right.
import { button, card, el, notice, show } from "../dom.mjs";

const ASKED = [6, 18];

// Ends once they are on paper, or are not wanted.
export const paper = (words) => new Promise((done) => words?.length ? written(words, done) : done());

function written(words, done) {
  show({
    name: "paper",
    title: "24 words, on paper if you want",
    lead: "They bring this phone's share back even if its passkey is lost. They are shown this once.",
    body: [
      card(el("ol", { class: "words seed" }, words.map((word) => el("li", {}, word)))),
      notice("bad", "Write them by hand. A photo of them can be stolen, and whoever has them has this share."),
    ],
    acts: [button("I have written them down", () => checked(words, done)), button("Go on without paper", done, "quiet")],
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
    acts: [button("Go on", compare), button("Show the words again", () => written(words, done), "quiet")],
  });
}
