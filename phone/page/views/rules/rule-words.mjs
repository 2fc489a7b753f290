// A whole set of rules in the sentences of the device that has parsed it.
import { el } from "../../dom.mjs";
import { has, t } from "../../text.mjs";
import { visible } from "../../words.mjs";
import { destinations } from "./destinations.mjs";
import { bullets, technical } from "../technical.mjs";

export function partTitle(part) {
  const [, name, base] = part.match(/^(.*?)(?: \(`(.*)`\))?$/), key = `rules.part.${name.toLowerCase().replaceAll(" ", "-")}`;
  const title = has(key) ? t(key) : technical(name);
  return base ? t("rules.part.base", { title, name: base }) : title;
}

// Rules that another device wrote, with every address that they name.
export function rulesInWords({ sentences, destinations: named }) {
  const parts = [...new Set(sentences.map(({ part }) => part))];
  const lines = (title) => sentences.filter(({ part }) => part === title).map(({ text }) => visible(technical(text)));
  return [el("div", { class: "foreign" }, parts.map((part) => [el("h3", {}, visible(partTitle(part))), bullets(lines(part))])), destinations(named, { isChange: false })];
}
