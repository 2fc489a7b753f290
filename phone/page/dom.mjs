// The parts that views are made of. Strings always become text nodes, never markup, so untrusted text is safe.
import { hideable, inOtherUnit, isHidden, money } from "./amounts.mjs";
import { icon, qr } from "./icons.mjs";
import { t } from "./text.mjs";

export { icon, qr };

export function el(tag, props = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (value === undefined || value === null || value === false) continue;
    if (name.startsWith("on")) made.addEventListener(name.slice(2), value);
    else if (name === "value" || name === "disabled") made[name] = value;
    else made.setAttribute(name, value === true ? "" : value);
  }
  made.append(...nodes(children));
  return made;
}

// Falsy children are skipped, so callers can write `condition && node`.
const nodes = (all) => all.flat(Infinity).filter((one) => one !== null && one !== undefined && one !== false && one !== "");

const inGroups = (text) => text.match(/^node:|^offer:|.{1,4}/gu) ?? [];

// Show an address in groups of four, spaced by CSS only, so that it is copied and read aloud as one string.
export const address = (text) => el("span", { class: "address" }, inGroups(text).map((four) => el("span", {}, four)));

// The same, with the groups marked in which it differs from another address.
export function addressBeside(text, other) {
  const others = inGroups(other);
  return el("span", { class: "address" }, inGroups(text).map((four, at) => el("span", {}, four === others[at] ? four : el("mark", {}, four))));
}

// Show a view's main amount in both units, sized to fit on one line. Only one that is merely reported `mayHide`.
export function amount(number, { sign = "", mayHide = false } = {}) {
  const hides = mayHide && isHidden(), text = hides ? hideable(number) : `${sign}${money(number)}`;
  return el("p", { class: `amount ${text.length > 19 ? "longest" : text.length > 14 ? "long" : ""}` }, el("span", {}, text), " ", !hides && el("small", {}, inOtherUnit(number)));
}

// A labelled input, with `beside` to its right. An error whose `field` is this id is shown below it.
export const field = (id, label, hint, props, beside) =>
  el("div", { class: "field", oninput: ({ currentTarget }) => clearFaults(currentTarget) },
    el("label", { for: id }, label),
    el("div", { class: "inputs" },
      el("input", { id, autocomplete: "off", autocapitalize: "off", spellcheck: "false", "aria-describedby": `${id}-fault ${id}-hint`, ...props }), beside),
    el("p", { id: `${id}-fault`, class: "field-fault", role: "alert" }),
    el("small", { id: `${id}-hint` }, hint));

export const typed = (id) => document.getElementById(id).value.trim();

export const choice = (id, label, options, chosen) =>
  el("div", { class: "field" }, el("label", { for: id }, label),
    el("select", { id }, options.map(([value, text]) => el("option", { value, selected: value === chosen }, text))));

// Radio buttons. Each option is [value, label, text at the right]; `chose` is an action like a button's.
export const radios = (name, legend, options, chosen, chose) =>
  el("fieldset", { class: "radios" }, el("legend", {}, legend), options.map(([value, label, aside]) =>
    el("label", { class: "choice" },
      el("input", { type: "radio", name, value, checked: value === chosen, onchange: ({ target }) => pressed(target, () => chose(value)) }),
      el("span", {}, label), aside && el("span", { class: "aside" }, aside))));

export const card = (...children) => el("section", { class: "card" }, ...children);

// Show name and value pairs, skipping rows without a value.
export const facts = (rows) =>
  el("dl", {}, rows.filter((one) => one?.[1]).map(([name, ...value]) => el("div", {}, el("dt", {}, name), el("dd", {}, ...value))));

const SIGNS = { good: "check", wait: "clock", bad: "warn", warn: "warn", info: "info", frozen: "snow" };

// A coloured message. `kind` is good, wait, warn, bad, frozen or info.
export const notice = (kind, ...children) => el("div", { class: `notice ${kind}` }, icon(SIGNS[kind]), el("div", {}, ...children));

// A notice that leads to another view.
export const banner = (kind, title, text, act) =>
  el("button", { type: "button", class: `notice banner ${kind}`, onclick: act },
    icon(SIGNS[kind] ?? "clock"), el("span", { class: "lines" }, el("b", {}, title), " ", text && el("span", {}, text)), icon("next"));

// Wrap what is true only without a connection. It goes as soon as the header changes, while a redraw can take seconds.
export const whileOffline = (...children) => el("div", { class: "while-offline" }, children);

// One line of a menu. Put several into `rows`.
export const row = (label, value, act) =>
  el("button", { type: "button", class: "row", onclick: act }, el("span", {}, label), " ", value && el("span", { class: "soft" }, value), icon("next"));

export const rows = (...children) => nodes(children).length > 0 && el("div", { class: "rows card" }, children);

export const folded = (summary, ...children) => el("details", {}, el("summary", {}, summary), el("div", { class: "stack" }, children));

export const details = (...children) => folded(t("do.details"), children);

// The only way to show a command: folded away, with a sentence that says where to type it and why.
export const command = (text, explanation) =>
  el("details", { class: "command" }, el("summary", {}, t("app.on-computer")), el("div", { class: "stack" }, explanation && el("p", {}, explanation), el("code", {}, text)));

// A button with an async action. It prevents double presses, and shows any error at its field or above the buttons.
// `kind` has any of: no, quiet, link, wrong (red), small, key (needs the passkey or passphrase),
// background (its action leads to no other view, so the user may leave meanwhile).
export function button(label, act, kind = "") {
  const made = el("button", { type: "button", class: kind }, kind.split(" ").includes("key") && icon("key"), label);
  made.addEventListener("click", () => pressed(made, act));
  return made;
}

const running = new Set();

// Return true while an action runs whose result may replace the view.
export const isActing = () => [...running].some((one) => !one.classList.contains("background"));

async function pressed(made, act) {
  const place = made.closest("main, dialog");
  const all = [...place.querySelectorAll("button, [type=radio]")].filter((one) => !one.disabled);
  clearFaults(place);
  for (const one of all) one.disabled = true;
  made.classList.add("busy");
  place.setAttribute("aria-busy", "true");
  running.add(made);
  dispatchEvent(new Event("acting"));
  try {
    await act();
  } catch (error) {
    showFailure(error, place);
  } finally {
    for (const one of all) one.disabled = false;
    if (document.activeElement === document.body) made.focus({ preventScroll: true }); // it lost that when it was disabled
    made.classList.remove("busy");
    place.removeAttribute("aria-busy");
    running.delete(made);
    dispatchEvent(new Event("acted"));
  }
}

// Ask before something that cannot be undone. Its button wakes up late, so that a double tap cannot press it.
export function confirmed(title, text, label) {
  return new Promise((resolve) => {
    const yes = el("button", { type: "button", class: "wrong", disabled: true, onclick: () => dialog.close("yes") }, label);
    const no = el("button", { type: "button", class: "no", onclick: () => dialog.close() }, t("do.cancel"));
    const onclose = () => { dialog.remove(); resolve(dialog.returnValue === "yes"); };
    const dialog = el("dialog", { "aria-label": title, onclose }, el("h2", {}, title), el("p", {}, text), yes, no);
    document.body.append(dialog);
    dialog.showModal();
    setTimeout(() => { yes.disabled = false; }, 600);
  });
}

function clearFaults(place) {
  place.querySelector(".succeeded")?.remove();
  for (const said of place.querySelectorAll(".fault, .field-fault")) said.textContent = "";
  for (const input of place.querySelectorAll("[aria-invalid]")) input.removeAttribute("aria-invalid");
}

export function showFailure({ message, field: id }, place = document.querySelector("main")) {
  const said = id && document.getElementById(`${id}-fault`);
  if (!said) {
    fault(message, place);
    place.querySelector(".fault")?.scrollIntoView({ block: "nearest" });
    return;
  }
  said.textContent = message;
  document.getElementById(id).setAttribute("aria-invalid", "true");
  document.getElementById(id).focus();
}

// Say above the buttons that an action has worked, until the next one.
export function succeeded(text) {
  const said = el("div", { class: "succeeded", role: "status" }, notice("good", text));
  document.querySelector("main .acts").prepend(said);
  said.scrollIntoView({ block: "nearest" });
}

export function fault(text, place = document.querySelector("main")) {
  const said = place.querySelector(".fault");
  if (said) said.textContent = text;
}

// A redraw must preserve typed text, error messages, unfolded details and the keyboard focus.
function kept(main) {
  const inputs = [...main.querySelectorAll("input[id], textarea[id], select[id], .field-fault")];
  const said = main.querySelector(".fault")?.textContent ?? "", heading = main.querySelector("h1")?.textContent;
  const folds = () => [...main.querySelectorAll("details")], open = folds().map((one) => one.open);
  const focused = document.activeElement, named = (one) => `${one.tagName} ${one.id} ${one.value} ${one.textContent}`;
  return () => {
    for (const old of inputs) document.getElementById(old.id)?.replaceWith(old);
    if (main.querySelector("h1").textContent === heading) fault(said); // an error is about the state that it was shown in
    folds().forEach((one, at) => { one.open ||= open[at] ?? false; });
    [...main.querySelectorAll("h1, button, input, textarea, select, summary")].find((one) => named(one) === named(focused))?.focus({ preventScroll: true });
  };
}

const stepper = ([step, steps]) =>
  el("div", { class: "stepper" }, el("span", {}, t("app.step", { step, steps })),
    el("div", { "aria-hidden": "true" }, Array.from({ length: steps }, (_, at) => el("i", { class: at < step && "done" }))));

// Show a view: a heading that screen readers announce first, the body, and then the buttons, which never cover it.
// `step` is [number, count] in a sequence. With `small`, buttons stand in pairs, except one of the kind `yes`.
export function show({ name, title, lead, step, back, body = [], acts = [], below, small, isNews }) {
  const head = el("h1", { tabindex: "-1" }, title);
  const view = [
    step && stepper(step),
    head,
    lead && el("p", { class: "lead" }, lead),
    ...body,
    el("div", { class: small ? "acts small" : "acts" }, el("p", { class: "fault", role: "alert" }), ...acts),
    below, // a rare action, placed after the main buttons in the tab order
  ];
  const main = document.querySelector("main");
  const isNew = document.body.dataset.view !== name;
  document.body.dataset.view = name;
  document.title = t("app.title", { title });
  Object.assign(document.querySelector("#back"), { hidden: !back, onclick: back, ariaLabel: t("do.back") });
  main.className = isNew ? "new" : "";
  const restore = isNews && !isNew && kept(main);
  main.replaceChildren(...nodes(view));
  if (restore) restore();
  if (isNew) {
    scrollTo(0, 0);
    head.focus({ preventScroll: true });
  }
}
