// A node's own sentences that the catalogue has no words for. Nothing of them is left out, since any part may be a warning.
import { el } from "../dom.mjs";
import { t } from "../text.mjs";
import { sentence } from "../words.mjs";

// A sentence about rules, with the keys of the policy language as separate words.
export const technical = (line) =>
  sentence(line.trim().replace(/(?<=[a-z])[_.](?=[a-z])/gi, " ").replaceAll(" -> ", " → ").replace(/[{}]/g, "")).replaceAll("_", " ");

export const bullets = (lines) => lines.length > 0 && el("ul", { class: "prose" }, lines.map((line) => el("li", {}, line)));

const withCode = (line) => line.split(/`([^`]+)`/).map((part, at) => (at % 2 ? el("kbd", {}, part) : part));

// Advice that names commands, folded away like `command` of dom.mjs.
export const onComputer = (lines) => lines.length > 0 &&
  el("details", { class: "command" }, el("summary", {}, t("app.on-computer")),
    el("div", { class: "stack" }, lines.map((line) => el("p", {}, withCode(line.charAt(0).toUpperCase() + line.slice(1))))));
