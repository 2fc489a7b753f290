// The page's connection to the worker that runs the node. The worker's notifications arrive as events.
import { actionOf, failedAt, failure } from "./errors.mjs";
import { hasWrongPin } from "./runtime/route.mjs";

const addressIn = (link = "") => /#[jrd]=([^/]+)/.exec(link)?.[1];

export class Phone extends EventTarget {
  #worker;
  #waiting = new Map();
  #count = 0;
  #door = "";
  #isRescuing = false;

  get hasWorker() {
    return Boolean(this.#worker);
  }

  begin() {
    this.end();
    this.#worker = new Worker(new URL("worker.mjs", import.meta.url), { type: "module" });
    this.#worker.onmessage = ({ data }) => this.#hear(data);
    this.#worker.onerror = () => this.#fail("worker-stopped");
  }

  end() {
    this.#worker?.terminate();
    this.#worker = undefined;
    this.#fail("phone-locked");
  }

  act(act, args = {}) {
    return this.#call(act, args).catch((error) => { throw failedAt(actionOf(act, args), error); });
  }

  // To the worker, a gateway with the wrong key looks like one that does not answer.
  async #call(act, args) {
    try {
      const reply = await this.#post(act, args);
      if (act === "state") {
        this.#door = reply.door;
        this.#isRescuing = Boolean(reply.rescuer);
      }
      return reply;
    } catch (error) {
      if (error.code !== "first-device-unreachable") throw error;
      // A rescuer may listen at the first device's address, with its own key.
      if (this.#isRescuing && !args.link) throw failure({ code: error.code, problem: "rescue" });
      if (!(await hasWrongPin(addressIn(args.link) ?? this.#door))) throw error;
      throw failure({ code: "wrong-pin", problem: args.link && "code" });
    }
  }

  // A secret is transferred with its message, so no copy stays in the page's memory.
  #post(act, args) {
    return new Promise((resolve, reject) => {
      if (!this.#worker) throw failure({ code: "phone-locked" });
      const serial = ++this.#count;
      this.#waiting.set(serial, { resolve, reject });
      this.#worker.postMessage({ serial, act, ...args }, args.secret ? [args.secret.buffer] : []);
    });
  }

  // Requests and replies are those of a node's control socket.
  async ask(request, secret) {
    const reply = await this.act("ask", secret ? { request, secret } : { request });
    if (reply.error) throw failure({ error: reply.error.text ?? reply.error, code: reply.error.code });
    return reply;
  }

  #hear({ serial, reply, error, event, ...said }) {
    if (event) {
      this.dispatchEvent(new CustomEvent(event, { detail: said }));
      return;
    }
    const waiting = this.#waiting.get(serial);
    this.#waiting.delete(serial);
    if (error === undefined) waiting?.resolve(reply);
    else waiting?.reject(failure({ error, ...said }));
  }

  #fail(code) {
    const all = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { reject } of all) reject(failure({ code }));
  }
}
