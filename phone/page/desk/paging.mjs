// The buttons below a list that has several pages.
import { el } from "../dom.mjs";
import { t } from "../text.mjs";
import { grouped } from "../words.mjs";

// `shown` rows after the first `skip` are on the screen. `labels` are the text keys of the two buttons.
export function pager({ count, page_size: size }, skip, shown, turn, labels) {
  const end = skip + shown;
  const to = (label, target, isOff) => el("button", { type: "button", class: "quiet small", disabled: isOff, onclick: () => turn(target) }, t(label));
  return (count > size || skip > 0) && el("div", { class: "pager" },
    el("span", { class: "soft" }, t("desk.history.range", { first: grouped(Math.min(skip + 1, end)), last: grouped(end), count: grouped(count) })),
    to(labels[0], Math.max(0, skip - size), !skip), to(labels[1], end, end >= count));
}
