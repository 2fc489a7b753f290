// The connection to the gateway. Phones disconnect often, so it reconnects and keeps unsent messages.
import { url } from "./route.mjs";

const REPLACED = 4001, NOT_KNOWN = 4003, FLOODED = 4008;
const HELD_LETTERS = 64, HELD_MS = 20_000;
const FIRST_MS = 500, LONGEST_MS = 15_000, ANSWER_MS = 15_000, CALL_MS = 60_000;
const ACCEPTED_MS = 3_000;
const BUSY_MS = 150, BUSY_LONGEST_MS = 1_000;

function socketAt(where, path) {
  const socket = new WebSocket(url(where, path));
  socket.binaryType = "arraybuffer";
  return socket;
}

export class Line {
  #socket;
  #where;
  #isUp = false;
  #isUnknown = false;
  #held = [];
  #pause = FIRST_MS;
  #phone;

  // `phone` supplies the greeting, receives messages, and is notified when the connection opens or closes.
  constructor(phone) {
    this.#phone = phone;
    addEventListener("online", () => this.#again(0));
  }

  connect(where) {
    if (where !== this.#where) {
      this.#isUp = false;
      this.#isUnknown = false;
      this.#socket?.close();
    }
    this.#where = where;
    this.#again(0);
  }

  send(message) {
    if (this.#isUp) return this.#socket.send(message);
    this.#held.push({ message, at: Date.now() });
    this.#held.splice(0, this.#held.length - HELD_LETTERS);
  }

  // A connection to a machine that hangs, or over a network that is gone, stays open until somebody gives it up.
  renew(where) {
    if (where !== this.#where || !this.#isUp) return;
    const socket = this.#socket;
    this.#closed(socket);
    socket.onclose = socket.onmessage = null;
    socket.close();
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
    socket.onclose = ({ code }) => this.#closed(socket, code);
    socket.onmessage = ({ data }) => {
      socket.onmessage = (event) => this.#phone.message(new Uint8Array(event.data));
      socket.send(this.#phone.greet(new Uint8Array(data)));
      this.#isUp = true;
      this.#pause = FIRST_MS;
      for (const { message, at } of this.#held.splice(0)) if (Date.now() - at < HELD_MS) socket.send(message);
      // A gateway does not confirm a greeting. One that has rejected the last is likely to reject this one too.
      if (this.#isUnknown) setTimeout(() => this.#accepted(socket), ACCEPTED_MS);
      else this.#accepted(socket);
    };
  }

  #closed(socket, code) {
    if (socket !== this.#socket) return;
    this.#isUp = false;
    this.#isUnknown = code === NOT_KNOWN;
    this.#phone.up(false, this.#isUnknown);
    this.#again(code === REPLACED ? LONGEST_MS : this.#pause);
    this.#pause = Math.min(LONGEST_MS, this.#pause * 2);
  }

  #accepted(socket) {
    if (socket !== this.#socket || !this.#isUp) return;
    this.#isUnknown = false;
    this.#phone.up(true, false);
  }
}

// Send a request, and return its reply. The gateway takes three at once, and closes with FLOODED before it handles another.
// Only then is the request sent again: after any other failure it may have been carried out.
// `onSilent` is called if the gateway does not even take the connection.
export async function call(where, path, message, greet, onSilent) {
  const end = performance.now() + CALL_MS;
  for (let pause = BUSY_MS; ; pause = Math.min(BUSY_LONGEST_MS, 2 * pause)) {
    try {
      return await callOnce(where, path, message, greet, onSilent);
    } catch (error) {
      if (error.cause !== FLOODED || performance.now() > end) throw error;
    }
    await new Promise((later) => setTimeout(later, pause));
  }
}

// Send one request on its own connection. A member first answers the gateway's challenge with `greet`.
function callOnce(where, path, message, greet, onSilent) {
  const socket = socketAt(where, path);
  const silent = setTimeout(() => onSilent?.(), ANSWER_MS);
  const late = setTimeout(() => socket.close(), CALL_MS);
  return new Promise((resolve, reject) => {
    const ask = () => {
      clearTimeout(silent);
      socket.onmessage = ({ data }) => resolve(new Uint8Array(data));
      socket.send(message);
    };
    socket.onclose = ({ code }) => reject(new Error("nobody answers", { cause: code }));
    if (greet) socket.onmessage = ({ data }) => { socket.send(greet(new Uint8Array(data))); ask(); };
    else socket.onopen = ask;
  }).finally(() => { clearTimeout(silent); clearTimeout(late); socket.close(); });
}

// The connection to the pairing server: one reply for each request.
export class Table {
  #socket;
  #where;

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
    if (this.#where === where && this.#socket?.readyState === WebSocket.OPEN) return this.#socket;
    this.#socket?.close();
    this.#where = where;
    const socket = (this.#socket = socketAt(where, "/table"));
    await new Promise((resolve, reject) => {
      socket.onopen = resolve;
      socket.onclose = () => reject(new Error("nobody answers"));
      setTimeout(() => socket.readyState === WebSocket.CONNECTING && socket.close(), ANSWER_MS);
    });
    return socket;
  }
}
