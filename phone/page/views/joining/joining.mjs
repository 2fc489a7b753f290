// What pairing and admission share: their numbered steps, the new passkey, waiting, and the codes.
import { button, card, el, field, notice, show, showFailure, typed } from "../../dom.mjs";
import { Failure } from "../../errors.mjs";
import { webAddress } from "../../passkey.mjs";
import { has, rich, t } from "../../text.mjs";

const steps = (...all) => Object.fromEntries(all.map((name, at) => [name, [at + 1, all.length]]));

export const PAIRING = steps("key", "paper", "others", "rules", "code", "ready");

// An inviter's terms can be trusted only once the codes match, so they come after them.
export const admissionSteps = (kind) => (kind === "node" ? steps("key", "paper", "code", "rules", "wait") : steps("key", "paper", "code", "wait"));

// The warning before a passkey is made. The native app has no web address.
export const addressWarning = () => webAddress() &&
  notice("info", el("p", {}, rich("join.address", { address: el("b", {}, el("bdi", {}, webAddress())) })));

// An error's text. Some mean something else while joining, such as a first device that does not answer.
export const explained = ({ code, message }) => (has(`join.error.${code}`) ? t(`join.error.${code}`) : message);

// Run `act`, and show its error at the input `id`.
export const atField = (id, act) => act().catch((error) => {
  throw new Failure(explained(error), { code: error.code, field: id });
});

export const waitingView = (name, title, lead, step, ...body) =>
  show({ name, step, title, lead, body: [el("progress", { "aria-label": title }), ...body] });

// Run an act that starts the node, and keep the header true meanwhile.
export async function connecting(app, act) {
  const before = app.connection;
  if (before !== "up") app.setConnection("connecting");
  try {
    return await act();
  } catch (error) {
    if (app.connection === "connecting") app.setConnection(before);
    throw error;
  }
}

export const forgetLink = () => history.replaceState(history.state, "", location.pathname);

export const code = (words, kind = "") => el("p", { class: `words ${kind}`, translate: "no" }, words.join(" "));

// The comparison of codes, which holds no text from another device except validated names.
// `asked` names the devices whose codes the owner types, and `wrong` one whose code was wrong once.
export function codes({ common, own, asked, wrong, step, warnings, back }, yes, no) {
  const inputs = asked.map((name) => field(`code-${name}`, t("codes.asked", { name }), t("codes.asked.hint"), { autocorrect: "off" }));
  const confirm = () => {
    const empty = asked.find((name) => typed(`code-${name}`).split(/[\s,-]+/).length !== 2);
    if (empty) throw new Failure(t("codes.empty", { name: empty }), { field: `code-${empty}` });
    return yes(Object.fromEntries(asked.map((name) => [name, typed(`code-${name}`).toLowerCase()])));
  };
  show({
    name: "codes",
    step,
    back,
    title: t("codes.title"),
    lead: t("codes.lead"),
    body: [warnings, card(el("h2", {}, t("codes.common")), code(common), el("h2", {}, t("codes.own")), code(own, "own"), inputs)],
    acts: [button(t("codes.confirm"), confirm, "yes key"), button(t("codes.differ"), no, "no")],
  });
  if (wrong) showFailure(new Failure(t("codes.wrong", { name: wrong }), { field: `code-${wrong}` }));
}
