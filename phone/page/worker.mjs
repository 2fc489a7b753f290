// The worker thread: Python, the journal and the connection. The page only renders and calls it (ACTS.md).
import { loadPyodide } from "./pyodide/pyodide.mjs";
import initWally from "./wally/wallycore.js";
import { Journal } from "./runtime/journal.mjs";
import { Line, Table, call } from "./runtime/line.mjs";
import { begin } from "./runtime/python.mjs";

const tell = (event, facts) => postMessage({ event, ...facts });
const file = async (path) => (await fetch(new URL(path, import.meta.url))).arrayBuffer();
// Proxies that Python passes as arguments are freed after the call; we must free those that it returns.
const plain = (given) => given.toJs({ create_proxies: false });
const taken = (result) => { const made = plain(result); result.destroy(); return made; };

// Two nodes that share a journal would contradict each other. A window that just closed releases the lock shortly.
async function alone() {
  await new Promise((resolve, reject) => {
    navigator.locks.request("assent/journal", { signal: AbortSignal.timeout(15_000) }, () => { resolve(); return new Promise(() => {}); })
      .catch(() => reject(new Error("", { cause: "other-window" })));
  });
}

let phone;
const journal = new Journal(), table = new Table();
const greet = (challenge) => taken(phone.greet(challenge));
const line = new Line({
  greet,
  message: (message) => phone.receive(message).catch(stop),
  up: (up, unknown) => {
    if (up) phone.connected();
    tell("line", { up, unknown });
  },
});
// The second coordinator's gateway carries only messages.
const otherLine = new Line({
  greet: (challenge) => taken(phone.greet(challenge, true)),
  message: (message) => phone.receive(message, true).catch(stop),
  up: (up) => tell("other-line", { up }),
});

// The I/O that Python calls (cluster/features/phone/device/host.py).
const world = {
  commit: (records, things) => journal.commit(plain(records), plain(things)),
  ask_table: (where, message) => table.ask(where, plain(message)),
  call: (where, path, message, greets) => call(where, path, plain(message), greets && greet, () => line.renew(where)),
  connect: (where) => line.connect(where),
  send: (message) => line.send(plain(message)),
  connect_other: (where) => otherLine.connect(where),
  send_other: (message) => otherLine.send(plain(message)),
  tell: (event, facts) => tell(event, JSON.parse(facts)),
};

async function load() {
  await alone();
  const [{ records, things }, library, archive] = await Promise.all([journal.all(), file("libassent.wasm"), file("assent.zip")]);
  const options = { indexURL: new URL("pyodide/", import.meta.url).href, env: { HOME: "/home/pyodide" } };
  const python = await begin({ loadPyodide, initWally, options, library, archive });
  phone = python.pyimport("cluster.features.phone.device.browser").BrowserPhone(world, python.toPy(records), python.toPy(things));
  turn();
}
const loaded = load();
loaded.catch(() => {}); // every action reports the error

// If this fails, the next start reads the committed state from disk.
let stopped = false;
function stop(error) {
  if (stopped) return;
  stopped = true;
  line.end();
  otherLine.end();
  console.error(String(error?.type ?? error?.name ?? "stopped"));
  tell("locked");
}
// The owner may close the app on any screen, so no view starts this. Nothing waits for the gateway's answer.
const keepCopy = () => void phone.keep_if_due().catch(stop);

async function turn() {
  try {
    const ms = await phone.tick();
    keepCopy();
    if (!stopped) setTimeout(turn, ms);
  } catch (error) {
    stop(error);
  }
}

const hex = (data) => [...new Uint8Array(data)].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const unhex = (text) => Uint8Array.from(text.match(/../g) ?? [], (pair) => parseInt(pair, 16));

async function state(reply) {
  const release = hex(await crypto.subtle.digest("SHA-256", await file("files.json")));
  return { ...reply, release };
}

onmessage = async ({ data: { serial, act, secret, passkey, ...args } }) => {
  try {
    await loaded;
    const { reply, ...failed } = JSON.parse(await phone.act(act, JSON.stringify(args), secret, passkey));
    secret?.fill(0);
    if (secret) keepCopy();
    if (reply?.passkey !== undefined) reply.passkey = unhex(reply.passkey);
    if (failed.error === undefined) postMessage({ serial, reply: act === "state" ? await state(reply) : reply });
    else postMessage({ ...failed, serial });
  } catch (error) {
    const code = error instanceof WebAssembly.RuntimeError ? "start-crashed" : error.cause;
    postMessage({ serial, ...(phone ? { error: "", code: "worker-stopped" } : { error: String(error.message), code }) });
    if (phone) stop(error);
  }
};
