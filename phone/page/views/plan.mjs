// The plan that the owner approves: the wallet, every device's policy, and the codes which prove that all
// devices show the same plan.
import { address, button, card, el, notice } from "../dom.mjs";
import { MONEY, names, plain } from "../words.mjs";

const policy = ({ name, lines, foreign }) =>
  card(
    el("h2", {}, name),
    foreign && notice("bad", "This is not a built-in policy. Read all of it."),
    el("ul", { class: foreign ? "prose foreign" : "prose" }, lines.map((line) => el("li", {}, plain(line)))),
    foreign && el("label", { class: "choice" }, el("input", { type: "checkbox", class: "read" }), el("span", {}, `This is what we agreed on for ${name}`)));

function asked(name, wrong) {
  const id = `words-${name}`;
  const input = el("input", { id, name, autocomplete: "off", autocapitalize: "off", spellcheck: "false", "aria-invalid": wrong === name });
  return el("div", { class: "field" }, el("label", { for: id }, `Confirmation code shown on ${name}`), input,
    wrong === name && el("small", { class: "wrong" }, `${name} should show a different code. Look at its own screen once more.`));
}

export function plan(found, yes, no, wrong) {
  const fields = found.asked.map((name) => asked(name, wrong));
  const policies = found.policies.map(policy);
  const agree = () => {
    const unread = policies.flatMap((one) => [...one.querySelectorAll(".read")]).find((one) => !one.checked);
    if (unread) {
      unread.focus();
      throw new Error("Read the marked policy, and say that it is what you agreed on.");
    }
    const inputs = fields.map((one) => one.querySelector("input"));
    const empty = inputs.find((one) => one.value.trim().split(/[\s,-]+/).length !== 2);
    if (empty) {
      empty.focus();
      throw new Error(`Type the confirmation code that ${empty.name} shows on its own screen.`);
    }
    return yes(Object.fromEntries(inputs.map((one) => [one.name, one.value.trim().toLowerCase()])));
  };
  return {
    name: "plan",
    title: `Approve “${found.wallet}”?`,
    lead: `${found.threshold} of ${found.names.length} devices must sign each payment: ${names(found.names)}. It is on ${found.network}: ${MONEY[found.network]}.`,
    body: [
      found.tries > 0 && notice("bad", `This phone came to this point ${found.tries} times without an approval: an attacker may be retrying until the codes match. Compare them with special care.`),
      card(el("p", {}, found.true_threshold)),
      found.warnings.map((warning) => notice("wait", plain(warning))),
      found.rescue && card(el("h2", {}, "The rescue address"),
        el("p", {}, "A rescue sends all coins to this address, which the first device chose. Compare every character with the wallet that it belongs to."),
        address(found.rescue)),
      el("h2", {}, "What each device does"),
      policies,
      found.people?.length > 0 && card(el("h2", {}, "Asked too, each on a phone of their own"), el("p", {}, names(found.people.map((one) => `${one.name} (${one.roles.join(", ")})`)))),
      el("h2", {}, "Do all screens show the same?"),
      card(
        el("p", { class: "soft" }, "On every screen"), el("p", { class: "words" }, found.common.join(" ")),
        el("p", { class: "soft" }, "Only on this one (its confirmation code)"), el("p", { class: "words own" }, found.own.join(" ")),
        found.one_owner && notice("wait", "Approve only if you own all of these devices."),
        fields),
    ],
    acts: [button("Approve with face or finger", agree, "yes"), button("This is not what we agreed on", no, "no")],
  };
}
