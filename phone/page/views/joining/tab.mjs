// A Safari tab must not hold a share, because Safari deletes a site's storage after a week without use.
import { button, el, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { wasOpenedByLink } from "./links.mjs";

export function tab() {
  const link = location.hash.length > 1 ? location.href : "";
  const copied = el("p", { role: "status" });
  const steps = link ? ["tab.step.copy", "tab.step.add", "tab.step.paste"] : ["tab.step.add", "tab.step.open"];
  const copy = (done) => async () => {
    await navigator.clipboard.writeText(link);
    copied.textContent = t(done);
  };
  // Whoever made a restore link chose this page, so the owner is not told to install it.
  if (wasOpenedByLink()) {
    const acts = [button(t("tab.inside.copy"), copy("tab.inside.copied"))];
    return { name: "tab", title: t("tab.inside.title"), body: [notice("warn", t("recover.by-url")), copied], acts };
  }
  return {
    name: "tab",
    title: t("tab.title"),
    lead: t("tab.lead"),
    body: [
      el("ol", { class: "steps" }, steps.map((key) => el("li", {}, t(key)))),
      el("img", { class: "picture", src: "pictures/home-screen.svg", width: 320, height: 210, alt: t("tab.picture") }),
      copied,
    ],
    acts: [link && button(t("tab.copy"), copy("tab.copied"))],
  };
}
