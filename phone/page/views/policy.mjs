// Explains this device's active policy, and lets the owner change it.
import { button, card, el, facts, notice } from "../dom.mjs";
import { day, plain } from "../words.mjs";

const WAY = { looser: "looser", tighter: "tighter", same: "the same", both: "looser and tighter", unreadable: "cannot be read here" };

// List loosening changes first, so that tightening ones cannot hide them.
export function differences(found) {
  const sorted = [...found.changes].sort((one, other) => (other.direction === "looser") - (one.direction === "looser"));
  if (!sorted.length) return [el("p", {}, "Nothing would change.")];
  return [el("ul", { class: "changes" }, sorted.map((one) => el("li", { class: one.direction }, el("b", {}, WAY[one.direction] ?? one.direction), plain(one.text))))];
}

const DEFAULT = " (by default)";
const prose = (all) => el("ul", { class: "prose" }, all.map((text) => el("li", {}, plain(text))));

export async function policy(app, { wallet }) {
  const found = await app.ask({ do: "policy-words", wallet });
  const parts = new Map(), defaults = [];
  for (const { part, text } of found.sentences) {
    if (text.endsWith(DEFAULT)) defaults.push(text.slice(0, -DEFAULT.length));
    else parts.set(part, [...(parts.get(part) ?? []), text]);
  }
  return {
    title: "What this device agrees to",
    back: app.back,
    body: [
      [...parts].map(([part, all]) => card(el("h2", {}, plain(part)), prose(all))),
      defaults.length > 0 && card(el("details", {}, el("summary", {}, "What holds because the policy does not say otherwise"), prose(defaults))),
      facts([["Version", `${found.version}, since ${day(found.since_ms)}`], ["Fingerprint", el("code", {}, found.digest.slice(0, 16).match(/.{4}/g).join(" "))]]),
    ],
    acts: [button("Change it", () => app.go("change", { wallet }), "quiet")],
  };
}

// `text` is a policy to begin with, instead of the active one.
export async function change(app, { wallet, text }) {
  const { policies } = await app.ask({ do: "policy" });
  const now = policies.find((one) => one.wallet === wallet) ?? policies.find((one) => one.wallet === null);
  const typed = el("textarea", { id: "text", rows: 14, spellcheck: "false", autocapitalize: "off", autocomplete: "off" }, text ?? now?.text ?? "");
  const shown = el("div", { role: "status" });
  const request = () => ({ text: typed.value, base: now?.base ?? "", wallet: now?.wallet ?? "" });
  const look = async () => {
    const found = await app.ask({ do: "weigh-policy", ...request() });
    const put = button("Activate it with face or finger", set, "yes");
    shown.replaceChildren(card(differences(found),
      found.changes.length > 0 && el("p", { class: "soft" }, found.waits
        ? "This is looser, so it waits: the other devices hear of it, and can stop it."
        : now ? "This is only tighter, so it holds at once." : "A first policy holds at once."),
      found.changes.length > 0 && put));
    shown.scrollIntoView({ block: "nearest" });
  };
  const set = async () => {
    const { in_force: holds } = await app.proven({ do: "set-policy", ...request() });
    await app.go(holds && wallet ? "policy" : "home", { wallet }, { replace: true });
  };
  const ready = Object.entries(now ? {} : await app.phone.act("ready"))
    .map(([name, first]) => button(`Begin with “${name}”`, () => { typed.value = first; shown.replaceChildren(); }, "quiet"));
  if (text) await look();
  typed.addEventListener("input", () => shown.replaceChildren());
  return {
    title: "Change the policy",
    lead: "Edit the text, and see what that changes before anything holds.",
    back: app.back,
    body: [ready, text && shown, el("label", { for: "text" }, "The policy"), typed, notice("wait", "What is tighter holds at once. What is looser waits, and others may stop it."), !text && shown],
    acts: [button("Show what changes", look)],
  };
}
