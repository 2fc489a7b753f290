// Allow only one window, because two nodes that share a journal would contradict each other.
import { button, notice, show } from "./dom.mjs";

const NAME = "assent/page";

// Resolve once this is the only window. Another window must stop before this one starts.
export async function alone(phone) {
  const others = new BroadcastChannel(NAME);
  let release;
  const held = (options) =>
    new Promise((resolve, reject) => {
      navigator.locks
        .request(NAME, options, (lock) => {
          resolve(Boolean(lock));
          return lock && new Promise((done) => { release = done; });
        })
        .catch(reject);
    });
  if (!(await held({ ifAvailable: true }))) {
    await new Promise((wanted) => {
      show({
        name: "other-window",
        title: "Assent is open in another window",
        lead: "Only one window at a time may hold this device's share.",
        acts: [button("Use it here", async () => { others.postMessage("stop"); await held({}); wanted(); })],
      });
    });
  }
  others.onmessage = () => {
    phone.end();
    release();
    others.close();
    show({
      name: "elsewhere",
      title: "Assent continues in another window",
      body: [notice("good", "You can close this one.")],
      acts: [button("Use it here", () => location.reload())],
    });
  };
}
