// The phone's entry point: one window, a pinned release, the worker, and locking.
import { App } from "./app.mjs";
import { el, notice, show } from "./dom.mjs";
import { unlock } from "./passkey.mjs";
import { Phone } from "./phone.mjs";
import { installed } from "./release.mjs";
import { watchLinks } from "./system.mjs";
import { alone } from "./tabs.mjs";
import { t } from "./text.mjs";
import { takeLink } from "./views/joining/incoming.mjs";
import { JOINING_VIEWS } from "./views/joining-views.mjs";
import { SETTINGS_VIEWS } from "./views/settings-views.mjs";
import { tab } from "./views/joining/tab.mjs";
import { WALLET_VIEWS } from "./views/wallet-views.mjs";

class PhoneApp extends App {
  // A release that waits for the owner's consent.
  newer;
  // What another app has opened, until the home view can offer it (views/joining/incoming.mjs).
  incoming;

  async begin() {
    this.listen();
    // WebKit's back-forward cache keeps a closed page alive, with the worker, its keys and its lock on the journal.
    addEventListener("pagehide", () => this.phone.end());
    addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
    this.phone.addEventListener("locked", () => this.lock());
    if (navigator.standalone === false) return show(tab());
    await alone(this.phone);
    show({ name: "starting", title: t("app.starting"), lead: t("app.starting.lead"), body: [el("progress", { "aria-label": t("app.starting") })] });
    await installed((newer) => {
      this.newer = newer;
      this.refresh();
    });
    await this.start();
    watchLinks((text) => takeLink(this, text));
  }

  // Start a new worker, at launch and after a lock. In WebKit the interpreter sometimes crashes while it loads.
  // It has no secret and no connection by then, so it is safe to start another.
  async begun(tries = 3) {
    this.phone.begin();
    try {
      await this.known();
    } catch (error) {
      if (error.code !== "start-crashed" || tries === 1) throw error;
      await this.begun(tries - 1);
    }
  }

  async start() {
    await this.begun();
    const isMember = this.state.stage === "member";
    if (this.connection !== "up") this.setConnection(isMember ? "locked" : "not-joined");
    return this.go(isMember ? "locked" : "join", {}, { replace: true });
  }

  // Only terminating the worker clears its memory.
  async lock() {
    this.phone.end();
    this.otherConnection = "";
    this.setConnection("locked");
    await this.go("locked", {}, { replace: true });
  }
}

const app = new PhoneApp({
  phone: new Phone(),
  views: { ...JOINING_VIEWS, ...SETTINGS_VIEWS, ...WALLET_VIEWS },
  secret: () => unlock(app.state.passkey),
});
app.begin().catch((error) => {
  app.setConnection("down");
  show({ name: "stopped", title: t("app.stopped"), body: [notice("bad", error.message), el("p", {}, t("app.stopped.lead"))] });
});
