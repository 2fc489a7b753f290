// All rules of this device, their text editor, and the review that precedes every change.
import { button, card, details, el, facts, folded, notice } from "../../dom.mjs";
import { t } from "../../text.mjs";
import { day, length, names, short } from "../../words.mjs";
import { wholeReview } from "./destinations.mjs";
import { consenters, differences } from "./differences.mjs";
import { endedByTightening, waitingChanges } from "./proposal.mjs";
import { partTitle } from "./rule-words.mjs";
import { bullets, technical } from "../technical.mjs";

const waits = ({ direction }) => ["looser", "both"].includes(direction);

function effect(review) {
  if (!waits(review)) return notice("good", t(`rules.effect.${review.direction}`));
  const asked = consenters(review);
  return notice("wait",
    el("b", {}, t(review.cooldown_ms ? "rules.effect.looser" : "rules.effect.looser.no-delay", { length: length(review.cooldown_ms) })),
    el("p", {}, t("rules.effect.stop")),
    asked.length > 0 && el("p", {}, t("rules.needs", { names: names(asked) })),
    review.asks_again && el("p", {}, t("rules.effect.again")));
}

// `steps` is the number of views to go back once the change is made. It is 1 for a text that the owner has not seen.
export async function reviewRules(app, { text, base, wallet, steps }) {
  const review = await wholeReview(app, { text, base, wallet });
  if (review.direction === "same" && !review.limits.length && !review.others.length) {
    return { title: t("rules.same"), lead: t("rules.same.lead"), back: app.back, acts: [button(t("do.back"), app.back)] };
  }
  const set = async () => {
    await app.proven({ do: "set-policy", text, base, wallet });
    history.go(-steps);
  };
  return {
    title: t("rules.review"),
    lead: t("rules.review.lead"),
    back: app.back,
    body: [
      ...(review.warnings ?? []).map((warning) => notice("wait", el("p", {}, warning))),
      differences(review),
      effect(review),
      !waits(review) && (await endedByTightening(app, review)),
      review.wallets.length > 1 && notice("info", t("rules.wallets", { wallets: names(review.wallets) })),
      review.replaces && notice("info", t("rules.replaces")),
    ],
    acts: [
      button(t(waits(review) ? "rules.request" : "rules.apply"), set, "yes key"),
      steps === 1 && button(t("rules.edit"), () => app.go("change", { wallet, typed: text }, { replace: true }), "quiet"),
    ],
  };
}

export function ruleParts(sentences) {
  const parts = new Map(), defaults = [];
  for (const { part, text, is_default: isDefault } of sentences) {
    if (isDefault) defaults.push(technical(text.replace(/ \(by default\)$/, ""))); // the heading says so
    else parts.set(part, [...(parts.get(part) ?? []), technical(text)]);
  }
  return [...[...parts].map(([part, all]) => folded(partTitle(part), bullets(all))), defaults.length > 0 && folded(t("rules.defaults"), bullets(defaults))];
}

export async function policy(app, { wallet }) {
  const found = await app.ask({ do: "policy-words", wallet });
  const { changes } = await app.ask({ do: "changes" });
  return {
    title: t("rules.title"),
    lead: t("rules.lead"),
    back: app.back,
    body: [
      await waitingChanges(app, changes, wallet),
      card(ruleParts(found.sentences)),
      details(facts([
        [t("rules.version"), t("rules.version.since", { version: found.version, day: day(found.since_ms) })],
        [t("rules.fingerprint"), el("code", {}, short(found.digest))],
      ])),
    ],
    acts: [button(t("rules.edit"), () => app.go("change", { wallet }), "quiet")],
  };
}

// The text editor. With `text`, such as an upgrade, that is reviewed at once.
export async function change(app, { wallet, text, typed }, isOld) {
  const { policies } = await app.ask({ do: "policy" });
  if (isOld()) return undefined;
  const now = policies.find((one) => one.wallet === wallet) ?? policies.find((one) => one.wallet === null);
  const place = { base: now?.base ?? "", wallet: now?.wallet ?? "" };
  if (text) return app.go("review-rules", { text, ...place, steps: 1 }, { replace: true });
  const editor = el("textarea", { id: "text", rows: 14, spellcheck: "false", autocapitalize: "off", autocomplete: "off" }, typed ?? now?.text ?? "");
  const review = async () => {
    await app.ask({ do: "weigh-policy", text: editor.value, ...place }); // a mistake in the text is reported here
    history.replaceState({ name: "change", args: { wallet, typed: editor.value } }, "");
    await app.go("review-rules", { text: editor.value, ...place, steps: 2 });
  };
  const ready = Object.entries(now || app.state.desk ? {} : await app.phone.act("ready"))
    .map(([name, first]) => button(t("rules.begin", { name }), () => { editor.value = first; }, "quiet"));
  return {
    title: t("rules.edit"),
    lead: t("rules.edit.lead"),
    back: app.back,
    body: [ready, el("div", { class: "field" }, el("label", { for: "text" }, t("rules.text")), editor)],
    acts: [button(t("limits.form.review"), review)],
  };
}
