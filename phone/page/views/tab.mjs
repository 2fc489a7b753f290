// A Safari tab must not hold a share, because Safari deletes a site's storage after a week without use.
import { button, el } from "../dom.mjs";

export function tab() {
  const link = location.hash.length > 1 ? location.href : "";
  const copied = el("p", { role: "status" });
  return {
    name: "tab",
    title: "Put Assent on your home screen first",
    lead: "Safari deletes what a page keeps in a tab after some days. An app on the home screen keeps its share.",
    body: [
      el("ol", { class: "steps" },
        link && el("li", {}, el("b", {}, "Copy the invitation"), " with the button below."),
        el("li", {}, "Tap ", el("b", {}, "Share"), ", then ", el("b", {}, "Add to Home Screen"), "."),
        el("li", {}, "Open ", el("b", {}, "Assent"), " from there", link ? ", and paste the invitation." : ".")),
      el("img", { class: "picture", src: "pictures/home-screen.svg", width: 320, height: 210,
        alt: "The share button in the bar of Safari, and below it the line Add to Home Screen" }),
      copied,
    ],
    acts: link ? [button("Copy the invitation", async () => {
      await navigator.clipboard.writeText(link);
      copied.textContent = "Copied. Now add Assent to the home screen.";
    })] : [],
  };
}
