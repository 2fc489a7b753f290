// A Safari tab must not hold a share, because Safari deletes a site's storage after a week without use.
import { button, el } from "../dom.mjs";
import { t } from "../text.mjs";

export function tab() {
  const link = location.hash.length > 1 ? location.href : "";
  const copied = el("p", { role: "status" });
  const steps = link ? ["tab.step.copy", "tab.step.add", "tab.step.paste"] : ["tab.step.add", "tab.step.open"];
  const copy = async () => {
    await navigator.clipboard.writeText(link);
    copied.textContent = t("tab.copied");
  };
  return {
    name: "tab",
    title: t("tab.title"),
    lead: t("tab.lead"),
    body: [
      el("ol", { class: "steps" }, steps.map((key) => el("li", {}, t(key)))),
      el("img", { class: "picture", src: "pictures/home-screen.svg", width: 320, height: 210, alt: t("tab.picture") }),
      copied,
    ],
    acts: [link && button(t("tab.copy"), copy)],
  };
}
