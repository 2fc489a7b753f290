// The side navigation, with only what this device can do.
import { choice, el, isActing } from "../dom.mjs";
import { svg } from "../icons.mjs";
import { t } from "../text.mjs";
import { hasChannels } from "../views/wallet/channels.mjs";

const PATHS = {
  home: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  history: "M9 6h11M9 12h11M9 18h11M4.5 6v.1M4.5 12v.1M4.5 18v.1",
  send: "M7 17L17 7M9 7h8v8",
  batch: "M7 3h7l5 5v13H7zM14 3v5h5M10 13h6M10 17h6",
  payees: "M5 4h14v16H5zM12 8a2.2 2.2 0 100 4.4A2.2 2.2 0 0012 8zM8.5 17a3.5 3 0 017 0",
  coins: "M5 7a7 3 0 0014 0A7 3 0 005 7zM5 7v5a7 3 0 0014 0V7M5 12v5a7 3 0 0014 0v-5",
  receive: "M17 7L7 17M15 17H7V9",
  channels: "M13 3L5 14h6l-1 7 9-11h-6z",
  members: "M9 5a3.2 3.2 0 100 6.4A3.2 3.2 0 009 5zM3 20a6 5.5 0 0112 0M16 5.3a3.2 3.2 0 010 5.8M18 15a6 5.5 0 013 5",
  limits: "M4 18a9 9 0 1116 0M12 15l4-6",
  rules: "M12 3l7 3v6c0 4-3 7-7 9-4-2-7-5-7-9V6zM9 12l2 2 4-4",
  freeze: "M12 3v18M4.2 7.5l15.6 9M4.2 16.5l15.6-9",
  settings: "M4 7h9M17 7h3M4 17h3M11 17h9M15 5a2 2 0 100 4 2 2 0 000-4zM9 15a2 2 0 100 4 2 2 0 000-4z",
  lock: "M6 11h12v9H6zM8.5 11V8a3.5 3.5 0 017 0v3",
};

function places(app) {
  const { role, may } = app.state, { wallet } = app;
  return [
    ["home", "home"],
    wallet && ["history", "history"],
    wallet && may.send && ["send", "send"],
    wallet && may.send && ["batch", "batch"],
    wallet && may.receive && ["receive", "receive"],
    wallet && ["payees", "payees"],
    wallet && ["coins", "coins"],
    hasChannels() && ["channels", "channels"],
    ["members", "members"],
    wallet && role === "node" && ["limits", "limits"],
    wallet && role === "person" && ["rules", "node-rules"],
    wallet && role !== "viewer" && ["freeze", "safety"],
    ["settings", "settings"],
  ].filter(Boolean);
}

const item = (name, props, ...more) =>
  el("button", { type: "button", ...props },
    svg("svg", { viewBox: "0 0 24 24", class: "icon", "aria-hidden": "true" }, svg("path", { d: PATHS[name] })), t(`desk.nav.${name}`), more);

function walletChoice(app) {
  const made = choice("wallet", t("desk.nav.wallet"), app.condition.wallets.map((name) => [name, name]), app.wallet);
  made.addEventListener("change", ({ target }) => {
    sessionStorage.wallet = target.value;
    app.home();
  });
  return made;
}

function entries(app) {
  const count = el("span", { class: "count", role: "img" });
  return [
    app.condition.wallets.length > 1 && walletChoice(app),
    ...places(app).map(([name, view]) => item(name, { "data-to": view, onclick: () => app.go(view, { wallet: app.wallet }) }, name === "home" && count)),
    app.state.role === "person" && item("lock", { onclick: () => app.lock() }),
  ].filter(Boolean);
}

// A running action ends by showing its result, which would replace a view that was opened meanwhile. That result must
// be seen, or a payment might be sent twice. So the navigation waits for it, except for Freeze and Lock.
export function waitForAction() {
  for (const one of document.querySelectorAll("#back, nav select, nav [data-to]:not([data-to=safety])")) one.disabled = isActing();
}

let drawn;

// The buttons are replaced only if others are needed, because that would lose a click or the keyboard focus.
export function drawNavigation(app) {
  const { line, wallets, waiting } = app.condition, nav = document.querySelector("nav"), wanted = JSON.stringify([line === "locked", wallets, hasChannels()]);
  if (wanted !== drawn) nav.replaceChildren(...(line === "locked" ? [] : entries(app)));
  drawn = wanted;
  waitForAction();
  nav.ariaLabel = t("desk.nav");
  for (const one of nav.querySelectorAll("[data-to]")) one.ariaCurrent = one.dataset.to === document.body.dataset.view ? "page" : null;
  for (const count of nav.querySelectorAll(".count")) {
    Object.assign(count, { hidden: !waiting, textContent: waiting, ariaLabel: t("desk.nav.waiting", { count: waiting }) });
  }
}
