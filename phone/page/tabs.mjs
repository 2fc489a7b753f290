// One window at a time: two nodes over one journal would contradict each other.
import { button, notice, show } from "./dom.mjs";

const NAME = "assent/page";

// Holds until this window is the only one; another one is told to stop first, and only then does this one begin.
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
      title: "Assent goes on in another window",
      body: [notice("good", "You can close this one.")],
      acts: [button("Use it here", () => location.reload())],
    });
  };
}
