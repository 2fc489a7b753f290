// What the page does beside showing: no view waits for the first device, and each can say why it is not heard.
export class Chores {
  #known = new Map();
  #done;

  constructor(done) {
    this.#done = done;
  }

  // Begin this, unless it runs or ran lately; what went wrong with it the last time.
  every(ms, name, act) {
    const known = this.#known.get(name) ?? { at: -Infinity, fault: "" };
    this.#known.set(name, known);
    if (Date.now() - known.at > (known.fault ? Math.min(ms, 20_000) : ms)) {
      known.at = Infinity;
      act().then(() => "", (error) => error.message).then((fault) => {
        Object.assign(known, { at: Date.now(), fault });
        this.#done();
      });
    }
    return known.fault;
  }

  anew() {
    for (const known of this.#known.values()) if (known.at !== Infinity) known.at = -Infinity;
  }
}
