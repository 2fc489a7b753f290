// The lock screen. The node loads its journal after a biometric check; the share is unlocked only for an approval.
import { button, el, show } from "../dom.mjs";
import { unlock } from "../passkey.mjs";

const opening = () => show({
  name: "opening", title: "Opening…", lead: "This phone is loading its records and connecting.",
  body: [el("progress", { "aria-label": "Opening" })],
});

// `opens` is set if the worker has just started. After a lock, a new worker must be started.
export async function locked(app, { opens }) {
  const open = async () => {
    const secret = await unlock(app.state.passkey);
    opening();
    try {
      if (!opens) await app.begun();
      await app.phone.act("live", { secret });
    } catch (error) {
      await app.go("locked", { opens: true }, { replace: true });
      throw error;
    }
    await app.go(location.hash.startsWith("#d=") ? "moved" : "home", {}, { replace: true });
  };
  if (opens) {
    const { needs_secret: needs } = await app.phone.act("live");
    if (!needs) {
      await app.home();
      return undefined;
    }
  }
  return {
    title: `${app.state.name} is locked`,
    lead: "Its share is safe, and signs nothing meanwhile. What waits for you is shown once you have opened it.",
    acts: [button("Open with face or finger", open)],
  };
}
