// The way to the cluster's door. Phones lose their line all day: it is dialled again, and what was not said is kept.
const REPLACED = 4001;
const HELD_LETTERS = 64, HELD_MS = 20_000;
const FIRST_MS = 500, LONGEST_MS = 15_000, ANSWER_MS = 5_000, CALL_MS = 60_000;

const isLoopback = (where) => /^(localhost|127\.[0-9.]+|\[::1\]):/.test(where);
const url = (where, path) => `${isLoopback(where) ? "ws" : "wss"}://${where}${path}`;

function socketAt(where, path) {
  const socket = new WebSocket(url(where, path));
  socket.binaryType = "arraybuffer";
  return socket;
}

export class Line {
  #socket;
  #where;
  #isUp = false;
  #held = [];
  #pause = FIRST_MS;
  #phone;

  // `phone` greets, takes letters, and hears whether the line is up.
  constructor(phone) {
    this.#phone = phone;
    addEventListener("online", () => this.#again(0));
  }

  connect(where) {
    this.#where = where;
    this.#again(0);
  }

  send(message) {
    if (this.#isUp) return this.#socket.send(message);
    this.#held.push({ message, at: Date.now() });
    this.#held.splice(0, this.#held.length - HELD_LETTERS);
  }

  end() {
    this.#where = undefined;
    this.#socket?.close();
  }

  #again(ms) {
    setTimeout(() => this.#connect(), ms);
  }

  #connect() {
    if (!this.#where || (this.#socket && this.#socket.readyState < WebSocket.CLOSING && this.#socket.url === new URL(url(this.#where, "/letters")).href)) return;
    this.#socket?.close();
    this.#isUp = false;
    const socket = (this.#socket = socketAt(this.#where, "/letters"));
    socket.onclose = ({ code }) => {
      if (socket !== this.#socket) return;
      this.#phone.up((this.#isUp = false));
      this.#again(code === REPLACED ? LONGEST_MS : this.#pause);
      this.#pause = Math.min(LONGEST_MS, this.#pause * 2);
    };
    socket.onmessage = ({ data }) => {
      socket.onmessage = (letter) => this.#phone.letter(new Uint8Array(letter.data));
      socket.send(this.#phone.greet(new Uint8Array(data)));
      this.#isUp = true;
      this.#pause = FIRST_MS;
      for (const { message, at } of this.#held.splice(0)) if (Date.now() - at < HELD_MS) socket.send(message);
      this.#phone.up(true);
    };
  }
}

// One question on a connection of its own; a member first answers the door's challenge by `greet`.
export function call(where, path, message, greet) {
  const socket = socketAt(where, path);
  const late = setTimeout(() => socket.close(), CALL_MS);
  return new Promise((resolve, reject) => {
    const ask = () => {
      socket.onmessage = ({ data }) => resolve(new Uint8Array(data));
      socket.send(message);
    };
    socket.onclose = () => reject(new Error("nobody answers"));
    if (greet) socket.onmessage = ({ data }) => { socket.send(greet(new Uint8Array(data))); ask(); };
    else socket.onopen = ask;
  }).finally(() => { clearTimeout(late); socket.close(); });
}

// The table at which devices meet: one question, one answer.
export class Table {
  #socket;

  async ask(where, message) {
    const socket = await this.#opened(where);
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => socket.close(), ANSWER_MS);
      socket.onmessage = ({ data }) => { clearTimeout(late); resolve(new Uint8Array(data)); };
      socket.onclose = () => { clearTimeout(late); reject(new Error("nobody answers")); };
      socket.send(message);
    });
  }

  async #opened(where) {
    if (this.#socket?.readyState === WebSocket.OPEN) return this.#socket;
    const socket = (this.#socket = socketAt(where, "/table"));
    await new Promise((resolve, reject) => {
      socket.onopen = resolve;
      socket.onclose = () => reject(new Error("nobody answers"));
      setTimeout(() => socket.readyState === WebSocket.CONNECTING && socket.close(), ANSWER_MS);
    });
    return socket;
  }
}
