// The app: routing, and the helpers that views share. No secret is stored here.
import { Chores } from "./chores.mjs";
import { el, fault, notice, show } from "./dom.mjs";
import { unlock } from "./passkey.mjs";
import { Phone } from "./phone.mjs";
import { installed } from "./release.mjs";
import { alone } from "./tabs.mjs";
import { admission } from "./views/admission.mjs";
import { backup } from "./views/backup.mjs";
import { bring, carried, codes, whither } from "./views/carry.mjs";
import { change, policy } from "./views/policy.mjs";
import { devices } from "./views/devices.mjs";
import { frozen, safety } from "./views/safety.mjs";
import { home } from "./views/home.mjs";
import { join } from "./views/join.mjs";
import { dateToConfirm, limits } from "./views/limits.mjs";
import { locked } from "./views/locked.mjs";
import { members, membership, suspend } from "./views/members.mjs";
import { money } from "./views/money.mjs";
import { moved } from "./views/moved.mjs";
import { pay, review } from "./views/pay.mjs";
import { outcome } from "./views/outcome.mjs";
import { payment } from "./views/payment.mjs";
import { cancel, progress } from "./views/progress.mjs";
import { proposal } from "./views/proposal.mjs";
import { receive } from "./views/receive.mjs";
import { recover } from "./views/recover.mjs";
import { shares } from "./views/shares.mjs";
import { signed } from "./views/signed.mjs";
import { tab } from "./views/tab.mjs";

const VIEWS = {
  admission, backup, bring, cancel, carried, change, codes, devices, frozen, home, join, limits, locked, members,
  membership, money, moved, outcome, pay, payment, policy, progress, proposal, receive, recover, review, safety, shares,
  signed, suspend, whither,
};

// The views in which the passkey also confirms the date. The node ignores a date that is two minutes old.
const DATED = new Set(["cancel", "membership", "payment", "proposal", "review"]);

class App {
  phone = new Phone();
  chores = new Chores(() => this.refresh());
  state;
  newer;
  #touched = false;
  #at = { name: "", args: {} };
  #looks = 0;
  #missed = false;

  // Show a view, with a history entry for the phone's back button.
  go(name, args = {}, { replace = false } = {}) {
    const entry = { name, args };
    if (replace || !this.#at.name) history.replaceState(entry, "");
    else history.pushState(entry, "");
    return this.#open(entry);
  }

  back = () => history.back();

  home = () => this.go("home", {}, { replace: true });

  ask = (request) => this.phone.ask(request);

  // Ask for the passkey and return its secret. That also confirms the date, if the view shows one.
  async passkey() {
    const shown = document.querySelector("main time[data-confirms]")?.dateTime;
    const secret = await unlock(this.state.passkey);
    if (shown) await this.phone.ask({ do: "confirm-date", shown_ms: Date.parse(shown) }, secret.slice());
    return secret;
  }

  // Send a request that needs the owner's proof. Each call requires a biometric check.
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
    if (VIEWS[this.#at.name]?.live && !this.#missed) await this.#open(this.#at, true);
  }

  #isBusy = () => this.#touched || Boolean(document.querySelector("main[aria-busy]"));

  // A slow earlier render must not replace a newer one.
  async #open(entry, isNews = false) {
    this.#at = entry;
    const look = ++this.#looks;
    const isOld = () => look !== this.#looks;
    try {
      const view = await VIEWS[entry.name](this, entry.args, isOld);
      if (view?.acts && DATED.has(entry.name)) view.acts.unshift(await dateToConfirm(this));
      if (!view || isOld()) return;
      if (isNews && this.#isBusy()) this.#missed = true;
      else show({ name: entry.name, isNews, ...view });
      if (this.#missed) this.refresh();
    } catch (error) {
      if (isOld()) return;
      if (document.body.dataset.view === entry.name) fault(error.message);
      else show({ name: entry.name, title: "This does not work now", lead: error.message, back: this.back });
    }
  }

  async begin() {
    addEventListener("popstate", ({ state }) => (state ? this.#open(state) : location.reload())); // no state: a link was opened
    // WebKit's back-forward cache keeps a closed page alive, with the worker, its keys and its lock on the journal.
    addEventListener("pagehide", () => this.phone.end());
    addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
    addEventListener("acted", () => this.#missed && this.refresh());
    addEventListener("pointerdown", () => { this.#touched = true; });
    for (const end of ["pointerup", "pointercancel"]) {
      addEventListener(end, () => setTimeout(() => { this.#touched = false; if (this.#missed) this.refresh(); }, 100));
    }
    this.phone.addEventListener("line", ({ detail }) => {
      line(detail.up);
      if (detail.up) this.chores.reset();
      if (detail.up && this.state?.trips?.length) this.refresh();
    });
    this.phone.addEventListener("step", () => this.refresh());
    this.phone.addEventListener("locked", () => this.lock());
    setInterval(() => this.refresh(), 10_000); // update the countdowns
    setInterval(() => VIEWS[this.#at.name]?.polls && this.refresh(), 2_500);
    if (navigator.standalone === false) return show(tab());
    await alone(this.phone);
    show({ name: "starting", title: "Starting…", lead: "The first time this fetches the app; then it starts without the network.", body: [el("progress", { "aria-label": "Starting" })] });
    await installed((newer) => {
      this.newer = newer;
      this.refresh();
    });
    await this.start();
  }

  // Start a new worker, at launch and after a lock.
  async begun() {
    this.phone.begin();
    await this.known();
  }

  async known() {
    this.state = await this.phone.act("state");
    if (this.state.name) document.querySelector("header .who").textContent = this.state.name;
  }

  async start() {
    await this.begun();
    line(false, this.state.stage === "member" ? "locked" : "not joined");
    if (this.state.stage !== "member") return this.go("join", {}, { replace: true });
    return this.go("locked", { opens: true }, { replace: true });
  }

  // Only terminating the worker clears its memory.
  async lock() {
    this.phone.end();
    line(false, "locked");
    await this.go("locked", {}, { replace: true });
  }
}

function line(up, words = "no connection") {
  const said = document.querySelector("#line");
  said.textContent = up ? "connected" : words;
  said.className = up ? "up" : "down";
}

const app = new App();
app.begin().catch((error) => {
  line(false);
  show({
    name: "stopped",
    title: "This app does not start",
    body: [notice("bad", el("p", {}, error.message)), el("p", {}, "Nothing was signed, and nothing was lost.")],
  });
});
