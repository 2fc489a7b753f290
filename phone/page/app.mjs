// Routing, and the helpers that views share. The phone (main.mjs) and the dashboard each extend it. No secret is stored here.
import { Chores } from "./chores.mjs";
import { button, fault, show } from "./dom.mjs";
import { locale, t } from "./text.mjs";
import { dateToConfirm } from "./views/settings/clock.mjs";
import { setFirstDevice } from "./words.mjs";

const LONGEST_REST_MS = 2_000;

const WHILE_LOCKED = ["locked", "rewrap"];

// Enter in a text field moves to the next one, and in the last it presses the view's first button.
function enterGoesOn({ key, target, isComposing }) {
  const fields = [...document.querySelectorAll("main .inputs > input:not([type=file])")], at = fields.indexOf(target);
  if (key !== "Enter" || isComposing || at < 0) return;
  if (fields[at + 1]) fields[at + 1].focus();
  else document.querySelector("main .acts > button")?.click();
}

// A view is a function (app, args, isOld) that returns the arguments of `show`. With the property `live` it is redrawn
// when the state changes, with `polls` (there or in its result) also every few seconds, and with `dated` its passkey
// also confirms the date.
export class App {
  chores = new Chores(() => this.refresh());
  state;
  // "up", "down", "connecting", "locked" or "not-joined".
  connection = "connecting";
  // True if the gateway has closed the last connection because it does not know this device.
  isUnknown = false;
  // The connection to a second coordinator: "up", "down", or "" before its first attempt has ended.
  otherConnection = "";
  #views;
  #touched = false;
  #at = { name: "", args: {} };
  #looks = 0;
  #missed = false;
  #polls = false;
  #redrawing;

  // `phone` answers the acts of ACTS.md, and `secret()` asks the owner for what proves an approval.
  constructor({ phone, views, secret }) {
    Object.assign(this, { phone, secret });
    this.#views = views;
  }

  // True if no coordinator passes on this device's answers and freezes.
  get isCutOff() {
    return this.connection === "down" && this.otherConnection !== "up";
  }

  has = (view) => Object.hasOwn(this.#views, view);

  // Show a view, with a history entry for the back button.
  go(name, args = {}, { replace = false } = {}) {
    const entry = { name, args };
    if (replace || !this.#at.name) history.replaceState(entry, "");
    else history.pushState(entry, "");
    return this.#open(entry);
  }

  // Return true if the view `name` is shown, and no other is about to replace it.
  isAt = (name) => this.#at.name === name && document.body.dataset.view === name;

  back = () => history.back();

  home = () => this.go("home", {}, { replace: true });

  ask = (request) => this.phone.ask(request);

  // Ask for the owner's secret and return it. That also confirms the date, if the view shows one.
  async passkey() {
    const shown = document.querySelector("main time[data-confirms]")?.dateTime;
    const secret = await this.secret();
    if (shown) await this.phone.ask({ do: "confirm-date", shown_ms: Date.parse(shown) }, secret.slice());
    return secret;
  }

  // Send a request that needs the owner's proof. Each call asks for it anew.
  proven = async (request) => {
    const reply = await this.phone.ask(request, await this.passkey());
    this.chores.reset();
    return reply;
  };

  // Redraw the view after an action.
  again = () => this.#open(this.#at);

  // Redraw after a state change, but not during a touch or a running action.
  async refresh() {
    const isShown = document.body.dataset.view === this.#at.name;
    this.#missed = !isShown || this.#isBusy();
    if (this.#views[this.#at.name]?.live && !this.#missed) await this.#redraw(this.#at);
  }

  // All changes during a redraw lead to one more. It waits as long as that took, which leaves time for the owner's actions.
  async #redraw(entry) {
    if (this.#redrawing?.entry === entry) {
      this.#redrawing.isOutdated = true;
      return;
    }
    const redrawing = (this.#redrawing = { entry }), began = performance.now();
    await this.#open(entry, true);
    setTimeout(() => {
      if (this.#redrawing !== redrawing) return;
      this.#redrawing = undefined;
      if (redrawing.isOutdated) this.refresh();
    }, Math.min(performance.now() - began, LONGEST_REST_MS));
  }

  #isBusy = () => this.#touched || Boolean(document.querySelector("main[aria-busy]"));

  // A slow earlier render must not replace a newer one.
  async #open(entry, isNews = false) {
    if (this.connection === "locked" && !WHILE_LOCKED.includes(entry.name)) return this.go("locked", {}, { replace: true });
    this.#at = entry;
    const look = ++this.#looks, draw = this.#views[entry.name];
    const isOld = () => look !== this.#looks;
    try {
      const view = await draw(this, entry.args, isOld);
      if (draw.dated && view?.acts?.some((act) => act?.classList?.contains("key"))) view.acts.unshift(await dateToConfirm(this));
      if (!view || isOld()) return;
      this.#polls = view.polls || draw.polls;
      if (isNews && this.#isBusy()) this.#missed = true;
      else show({ name: entry.name, isNews, ...view });
      if (this.#missed) this.refresh();
    } catch (error) {
      if (isOld()) return;
      if (document.body.dataset.view === entry.name) fault(error.message);
      else show({ name: entry.name, title: t("app.failed"), lead: error.message, back: this.back, acts: [button(t("do.retry"), this.again)] });
    }
  }

  // Follow the back button, touches, and the events of `phone`.
  listen() {
    document.documentElement.lang = locale;
    addEventListener("popstate", ({ state }) => (state ? this.#open(state) : location.reload())); // no state: a link was opened
    addEventListener("acted", () => this.#missed && this.refresh());
    addEventListener("keydown", enterGoesOn);
    addEventListener("pointerdown", () => { this.#touched = true; });
    for (const end of ["pointerup", "pointercancel"]) {
      addEventListener(end, () => setTimeout(() => { this.#touched = false; if (this.#missed) this.refresh(); }, 100));
    }
    this.phone.addEventListener("line", ({ detail }) => {
      const was = this.connection, wasUnknown = this.isUnknown;
      this.isUnknown = Boolean(detail.unknown);
      this.setConnection(detail.up ? "up" : "down");
      if (detail.up) this.chores.reconnected();
      if (was !== this.connection || wasUnknown !== this.isUnknown) this.refresh();
    });
    this.phone.addEventListener("other-line", ({ detail }) => {
      const was = this.otherConnection;
      this.otherConnection = detail.up ? "up" : "down";
      this.setConnection(this.connection);
      if (was !== this.otherConnection) this.refresh();
    });
    this.phone.addEventListener("step", () => this.refresh());
    setInterval(() => this.refresh(), 10_000); // update the countdowns
    setInterval(() => this.#polls && this.refresh(), 2_500);
  }

  setConnection(connection) {
    this.connection = connection;
    document.body.dataset.line = connection;
    const shown = connection === "down" && !this.isCutOff ? "partly" : connection;
    Object.assign(document.querySelector("#line"), { textContent: t(`line.${shown}`), className: shown });
  }

  // Load `state`, and show in the header whose device this is and whether its coins are real.
  async known() {
    this.state = await this.phone.act("state");
    setFirstDevice(this.state.first_device);
    document.querySelector("header .who").textContent = this.state.name || t("app.name");
    const isTest = Boolean(this.state.network) && this.state.network !== "mainnet";
    Object.assign(document.querySelector("#network"), { hidden: !isTest, textContent: t("network.badge") });
  }
}
