// Background tasks. Views never wait for the first device, and can show a task's last error.
export class Chores {
  #known = new Map();
  #done;

  constructor(done) {
    this.#done = done;
  }

  // Start a task unless it is running or ran recently, and return its last error.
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

  reset() {
    for (const known of this.#known.values()) if (known.at !== Infinity) known.at = -Infinity;
  }
}
