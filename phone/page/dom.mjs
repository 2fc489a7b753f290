// DOM helpers. Strings always become text nodes, never markup, so untrusted text is safe.
import { btc, sats } from "./words.mjs";

const SVG = "http://www.w3.org/2000/svg";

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

const svg = (tag, props, ...children) => {
  const made = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(props)) made.setAttribute(name, value);
  made.append(...children);
  return made;
};

const PATHS = {
  check: "M5 12.5l4.5 4.5L19 7.5",
  warn: "M12 3.5L22 20.5H2zM12 10v4.5M12 17.6v.1",
  clock: "M12 3a9 9 0 100 18 9 9 0 000-18zM12 7.5V12l3 2",
  next: "M9 5l7 7-7 7",
  snow: "M12 3v18M4.2 7.5l15.6 9M4.2 16.5l15.6-9",
};

export const icon = (name) =>
  svg("svg", { viewBox: "0 0 24 24", class: `icon ${name}`, "aria-hidden": "true" }, svg("path", { d: PATHS[name] }));

// Draw a QR code from rows of 0 and 1. It stays black on white in dark mode, for scanners.
export function qr(rows, label) {
  const size = rows.length + 8;
  const dark = rows.flatMap((row, y) => [...row].map((cell, x) => (cell === "1" ? `M${x + 4} ${y + 4}h1v1h-1z` : "")));
  return svg(
    "svg",
    { viewBox: `0 0 ${size} ${size}`, class: "qr", role: "img", "aria-label": label, "shape-rendering": "crispEdges" },
    svg("rect", { width: size, height: size, fill: "#fff" }),
    svg("path", { d: dark.join(""), fill: "#000" }),
  );
}

// Show an address in groups of four, spaced by CSS only, so that it is copied and read aloud as one string.
export const address = (text) =>
  el("span", { class: "address" }, (text.match(/^node:|.{1,4}/gu) ?? []).map((four) => el("span", {}, four)));

// Show a view's main amount, sized to fit on one line.
export const amount = (number) =>
  el("p", { class: `amount ${number >= 1e11 ? "longest" : number >= 1e8 ? "long" : ""}` }, sats(number), el("small", {}, btc(number)));

export const field = (id, label, hint, props) =>
  el("div", { class: "field" },
    el("label", { for: id }, label),
    el("input", { id, autocomplete: "off", autocapitalize: "off", spellcheck: "false", "aria-describedby": `${id}-hint`, ...props }),
    el("small", { id: `${id}-hint` }, hint));

export const choice = (id, label, options, chosen) =>
  el("div", { class: "field" }, el("label", { for: id }, label),
    el("select", { id }, options.map(([value, text]) => el("option", { value, selected: value === chosen }, text))));

export const card = (...children) => el("section", { class: "card" }, ...children);

// Show name and value pairs, skipping rows without a value.
export const facts = (rows) =>
  el("dl", {}, rows.filter(([, value]) => value).map(([name, ...value]) => el("div", {}, el("dt", {}, name), el("dd", {}, ...value))));

export const notice = (kind, ...children) =>
  el("div", { class: `notice ${kind}` }, icon(kind === "good" ? "check" : kind === "wait" ? "clock" : "warn"), el("div", {}, ...children));

// A button with an async action. It prevents double presses, and shows any error next to it.
export function button(label, act, kind = "") {
  const made = el("button", { type: "button", class: kind }, label);
  made.addEventListener("click", () => pressed(made, act));
  return made;
}

async function pressed(made, act) {
  const place = made.closest("main, dialog");
  const all = [...place.querySelectorAll("button")].filter((one) => !one.disabled);
  fault("", place);
  for (const one of all) one.disabled = true;
  made.classList.add("busy");
  place.setAttribute("aria-busy", "true");
  try {
    await act();
  } catch (error) {
    fault(error.message, place);
  } finally {
    for (const one of all) one.disabled = false;
    made.classList.remove("busy");
    place.removeAttribute("aria-busy");
    dispatchEvent(new Event("acted"));
  }
}

export function fault(text, place = document.querySelector("main")) {
  const said = place.querySelector(".fault");
  if (said) said.textContent = text;
}

function wayBack(back) {
  const button = document.querySelector("#back");
  button.hidden = !back;
  button.onclick = back;
}

// A redraw must preserve typed text, error messages and the keyboard focus.
function kept(main) {
  const typed = [...main.querySelectorAll("input[id]")], said = main.querySelector(".fault")?.textContent ?? "";
  const focused = document.activeElement, named = (one) => `${one.tagName} ${one.id} ${one.textContent}`;
  return () => {
    for (const old of typed) document.getElementById(old.id)?.replaceWith(old);
    fault(said);
    [...main.querySelectorAll("h1, button, input")].find((one) => named(one) === named(focused))?.focus({ preventScroll: true });
  };
}

// Show a view: a heading that screen readers announce first, the body, and the buttons within thumb reach.
export function show({ name, title, lead, back, body = [], acts = [], below, small, isNews }) {
  const head = el("h1", { tabindex: "-1" }, title);
  const view = [
    head,
    lead && el("p", { class: "lead" }, lead),
    ...body,
    el("div", { class: small ? "acts small" : "acts" }, el("p", { class: "fault", role: "alert" }), ...acts),
    below, // a rare action, placed after the main buttons in the tab order
  ];
  const main = document.querySelector("main");
  const isNew = document.body.dataset.view !== name;
  document.body.dataset.view = name;
  document.title = `${title} · Assent`;
  wayBack(back);
  main.className = isNew ? "new" : "";
  const restore = isNews && !isNew && kept(main);
  main.replaceChildren(...nodes(view));
  if (restore) restore();
  if (isNew) {
    scrollTo(0, 0);
    head.focus({ preventScroll: true });
  }
}
