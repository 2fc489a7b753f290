// The dashboard's entry point: the session, the side navigation, and the passphrase in place of the passkey.
import { App } from "../app.mjs";
import { button, command, el, isActing, show } from "../dom.mjs";
import { t } from "../text.mjs";
import { channelWallets } from "../views/wallet/channels.mjs";
import { nodeRules } from "../views/rules/node-rules.mjs";
import { SETTINGS_VIEWS } from "../views/settings-views.mjs";
import { WALLET_VIEWS } from "../views/wallet-views.mjs";
import { firstDevice } from "../words.mjs";
import { batch, batchReview } from "./batch.mjs";
import { coins } from "./coins.mjs";
import { members } from "./devices.mjs";
import { entry } from "./entries.mjs";
import { history } from "./history.mjs";
import { Link } from "./link.mjs";
import { drawNavigation, waitForAction } from "./navigation.mjs";
import { payeeProposed } from "./new-payee.mjs";
import { overview } from "./overview.mjs";
import { askPassphrase } from "./passphrase.mjs";
import { payees } from "./payees.mjs";
import { requests } from "./requests.mjs";

const LOOK_EVERY_MS = 3_000;

// The page must not wait for long: once the dashboard has stopped, another user of this computer can take its port.
const MOST_MISSED = 3;

// The views that fill the width, and those that put their first card beside the rest. Any other is one narrow column.
const LAYOUTS = {
  wide: ["home", "history", "members", "channels", "payees", "coins", "requests"],
  split: ["send", "review", "approval", "payment", "batch", "batch-review"],
};

function layOut() {
  const { dataset } = document.body;
  dataset.layout = Object.keys(LAYOUTS).find((name) => LAYOUTS[name].includes(dataset.view)) ?? "";
  // A phone folds away who has answered, and by when. Here there is room.
  if (dataset.view === "approval") document.querySelector("main > details")?.setAttribute("open", "");
}

function locked(app) {
  const unlock = async () => { await app.connect(t("desk.locked.unlock")); await app.home(); };
  return { title: t("desk.locked"), lead: t("desk.locked.lead"), acts: [button(t("desk.locked.unlock"), unlock, "key")] };
}

class DeskApp extends App {
  // The result of the act `condition`.
  condition = { devices: [], faults: [], wallets: [], waiting: 0, checked_ms: null };
  #hasEnded = false;
  // Freeze was opened during an action, whose result must not replace it.
  #staysAtFreeze = false;

  get firstDevice() {
    return firstDevice();
  }

  // Each tab has its own, or a choice in one would change the wallet that another pays from.
  get wallet() {
    const { wallets } = this.condition;
    return wallets.includes(sessionStorage.wallet) ? sessionStorage.wallet : (wallets[0] ?? "");
  }

  async go(name, args, how) {
    if (this.#staysAtFreeze && name !== "locked") return;
    this.#staysAtFreeze = name === "safety" && isActing();
    await super.go(name, args, how);
  }

  listen() {
    super.listen();
    for (const event of ["acting", "acted"]) addEventListener(event, waitForAction);
    addEventListener("acted", () => { this.#staysAtFreeze &&= isActing(); });
    addEventListener("popstate", () => { this.#staysAtFreeze = false; });
  }

  openPayment = (wallet, payment) => this.go("payment", { wallet, id: payment });

  // The dialog is named after the button that opened it.
  passkey() {
    const shown = document.querySelector("main time[data-confirms]")?.dateTime;
    const title = document.querySelector("main button.busy")?.textContent ?? t("desk.passphrase.confirm");
    return askPassphrase(this, title, shown && Date.parse(shown));
  }

  async connect(title) {
    await this.phone.act("live", { secret: await askPassphrase(this, title) });
    await this.look();
  }

  async lock() {
    await this.phone.act("lock");
    await this.look();
  }

  // Fetch the condition, and redraw if anything that it covers has changed.
  async look() {
    const before = this.condition;
    this.condition = await this.phone.act("condition");
    this.setConnection(this.condition.line);
    drawNavigation(this);
    if (this.condition.line === "locked") {
      if (document.body.dataset.view !== "locked") await this.go("locked", {}, { replace: true });
    } else if (before.stamp && before.stamp !== this.condition.stamp) {
      this.chores.reset();
      await (document.body.dataset.view === "locked" ? this.home() : this.refresh());
    }
  }

  async #follow(missed = 0) {
    await new Promise((resolve) => { setTimeout(resolve, LOOK_EVERY_MS); });
    const error = await this.look().catch((failed) => failed), isMissed = error?.code === "dashboard-stopped";
    if (isMissed) this.setConnection("down");
    if (isMissed && missed === MOST_MISSED) this.end(error);
    if (!this.#hasEnded) this.#follow(isMissed ? missed + 1 : 0);
  }

  // A redraw that fails would replace the error of an action, which may say that money was sent.
  refresh() {
    return this.#hasEnded || this.phone.isAway ? undefined : super.refresh();
  }

  end({ message }) {
    this.#hasEnded = true;
    document.querySelector("dialog")?.close();
    document.querySelector("nav").replaceChildren();
    this.setConnection("down");
    const next = ["desk.ended.link", "desk.ended.unsure"].map((key) => el("p", {}, t(key)));
    show({ name: "ended", title: t("desk.ended"), lead: message, body: [next, command("assent ui")] });
  }

  async begin() {
    this.phone.addEventListener("ended", ({ detail }) => this.end(detail));
    await this.phone.open();
    await this.known();
    document.querySelector("#role").textContent = t(`desk.role.${this.state.role}`);
    this.listen();
    new MutationObserver(() => { layOut(); if (!this.#hasEnded) drawNavigation(this); }).observe(document.body, { attributeFilter: ["data-view"] });
    await this.look();
    if (this.condition.line !== "locked") await this.#reopen(window.history.state);
    this.#follow();
  }

  // After a reload, return to the same view, unless it has a draft, which may have been sent.
  async #reopen(entry) {
    if (!entry || entry.name === "locked" || entry.args.spend) return this.home();
    if (this.wallet) await channelWallets(this, 30_000); // for the navigation
    return this.go(entry.name, entry.args, { replace: true });
  }
}

// The other settings are about a phone's own share, or need the dialogues of the terminal.
const SHARED = [
  "backup", "change", "check-payee", "check-removal", "devices", "edit-limits", "frozen", "limits", "membership", "new-payee", "policy",
  "proposal", "remove-payee", "review-amounts", "review-rules", "safety", "signed",
];

const app = new DeskApp({
  phone: new Link(),
  views: {
    ...Object.fromEntries(SHARED.map((name) => [name, SETTINGS_VIEWS[name]])), ...WALLET_VIEWS,
    batch, "batch-review": batchReview, coins, entry, history, home: overview, locked, members, payees, requests,
    "payee-proposed": payeeProposed, "node-rules": nodeRules,
  },
});
addEventListener("hashchange", () => location.reload()); // a new link differs only in its fragment
app.begin().catch((error) => app.end(error));
