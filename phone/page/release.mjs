// The running release. The service worker caches all its files, verifies their hashes before any of them runs,
// and keeps serving them until the owner accepts another release.
import { t } from "./text.mjs";

export async function installed(newer) {
  if (!navigator.serviceWorker) throw new Error(t("release.unsupported"));
  const workers = navigator.serviceWorker;
  const registration = await workers.register("sw.js", { updateViaCache: "none" });
  if (!workers.controller) await first(registration);
  navigator.storage?.persist?.();
  // A browser may keep a new, fully verified service worker waiting for minutes; if so, query that one.
  const asked = (message) => answerOf(registration.waiting ?? workers.controller, message);
  const look = async () => {
    const { served, newest } = await asked({ notification: t("notification.body") });
    newer(served === newest ? undefined : { hash: newest, take: () => asked({ take: newest }).then(() => location.reload()) });
  };
  const watch = () => registration.installing?.addEventListener("statechange", () => registration.waiting && look());
  workers.addEventListener("controllerchange", look);
  registration.addEventListener("updatefound", watch);
  watch();
  look();
}

const answerOf = (worker, message) => new Promise((resolve) => {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = ({ data }) => resolve(data);
  worker.postMessage(message, [port2]);
});

// First install. A page that was opened during the download is not controlled by the service worker, so it is
// reloaded once.
const first = (registration) => new Promise((resolve, reject) => {
  navigator.serviceWorker.addEventListener("controllerchange", resolve, { once: true });
  const worker = registration.installing;
  worker?.addEventListener("statechange", () => {
    if (worker.state === "redundant") reject(new Error(t("release.altered")));
  });
  navigator.serviceWorker.ready.then(() => setTimeout(() => {
    if (navigator.serviceWorker.controller) return;
    if (sessionStorage.opened) reject(new Error(t("release.unchecked")));
    sessionStorage.opened = "again";
    location.reload();
  }, 1_000));
});
