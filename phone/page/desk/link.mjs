// The page's connection to `assent ui`. It answers the same acts as the phone's worker.
import { actionOf, failedAt, failure } from "../errors.mjs";

const ENDED = new Set(["session-ended", "link-used"]);

// A browser opens six connections. One stays free for a freeze, its view, a refusal and the lock.
const MOST_ORDINARY = 5;
const isUrgent = (act, { request }) => act === "lock" || ["freeze", "status"].includes(request?.do) || request?.yes === false;

export class Link extends EventTarget {
  // True while the latest request has had no answer.
  isAway = false;
  #running = 0;
  #queued = [];

  // Exchange the link's one-time token for a session. That is kept for this tab only, so that a reload works.
  async open() {
    const token = new URLSearchParams(location.hash.slice(1)).get("t");
    if (!token) return;
    history.replaceState(null, "", "/");
    try {
      sessionStorage.session = (await this.#post("/session", { token })).session;
    } catch (error) {
      if (!sessionStorage.session) throw error;
    }
  }

  async act(act, args = {}) {
    const post = () => this.#post("/act", { act, ...args });
    try {
      return (await (isUrgent(act, args) ? post() : this.#inTurn(post))).reply;
    } catch (error) {
      if (ENDED.has(error.code)) this.dispatchEvent(new CustomEvent("ended", { detail: error }));
      throw failedAt(actionOf(act, args), error);
    }
  }

  // Requests and replies are those of a node's control socket. `secret` comes from the passphrase dialog.
  ask(request, secret) {
    return this.act("ask", secret ? { request, secret } : { request });
  }

  async #inTurn(post) {
    if (this.#running++ >= MOST_ORDINARY) await new Promise((resolve) => { this.#queued.push(resolve); });
    try {
      return await post();
    } finally {
      this.#running--;
      this.#queued.shift()?.();
    }
  }

  async #post(path, body) {
    const headers = { "Content-Type": "application/json", Authorization: ["Bearer", sessionStorage.session].join(" ") };
    const said = await fetch(path, { method: "POST", headers, body: JSON.stringify(body) })
      .then((response) => response.json())
      .catch(() => ({ error: "", code: "dashboard-stopped" }));
    this.isAway = said.code === "dashboard-stopped";
    if (said.error !== undefined) throw Object.assign(failure(said), { facts: said });
    return said;
  }
}
