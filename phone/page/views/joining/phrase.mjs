// The field in which the owner types a whole seed phrase.
import { el } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { t } from "../../text.mjs";

export const phraseField = () =>
  el("div", { class: "field" },
    el("label", { for: "words" }, t("recover.words")),
    el("textarea", {
      id: "words", rows: 5, autocomplete: "off", autocapitalize: "off", autocorrect: "off", spellcheck: "false", "aria-describedby": "words-fault words-hint",
    }),
    el("p", { id: "words-fault", class: "field-fault", role: "alert" }),
    el("small", { id: "words-hint" }, t("recover.words.hint")));

// Return the field's text, which must have 24 words.
export function typedPhrase() {
  const words = document.getElementById("words").value, count = words.match(/[a-z]+/gi)?.length ?? 0;
  if (count !== 24) throw new Failure(t("recover.words.count", { count }), { field: "words" });
  return words;
}
