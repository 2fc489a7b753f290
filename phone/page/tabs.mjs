// Allow only one window, because two nodes that share a journal would contradict each other.
import { button, notice, show } from "./dom.mjs";
import { t } from "./text.mjs";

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
        title: t("window.other.title"),
        lead: t("window.other.lead"),
        acts: [button(t("window.use"), async () => { others.postMessage("stop"); await held({}); wanted(); })],
      });
    });
  }
  others.onmessage = () => {
    phone.end();
    release();
    others.close();
    show({
      name: "elsewhere",
      title: t("window.left.title"),
      body: [notice("good", t("window.left"))],
      acts: [button(t("window.use"), () => location.reload())],
    });
  };
}
