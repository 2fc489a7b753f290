// Face or finger in the app: the key that seals this phone's seed is 32 random bytes under Keychain or Keystore. The
// system gives it out only after biometry, each time; no check of ours stands in for that.
const BIOMETRY_CURRENT_SET = 1; // a thief who knows the phone's code, and adds a finger, destroys the key

const random = (length) => crypto.getRandomValues(new Uint8Array(length));
const hex = (data) => [...data].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const unhex = (text) => Uint8Array.from(text.match(/../g), (pair) => parseInt(pair, 16));
const entry = (passkey) => `assent.key.${hex(passkey)}`;

const AGAIN = "Face or finger was not recognised, or it took too long. Nothing was changed; try again.";
const BLOCKED = "There were too many tries. Unlock the phone with its code, then try again.";
const NONE = "This phone has no face or finger set up that can protect a key.";
const GONE = "This phone does not have the key; it is lost when a face or finger is added. Bring the share back with its 24 words.";
// By the plugin's BiometricAuthError.
const said = { 1: NONE, 2: BLOCKED, 3: NONE, 4: BLOCKED, 10: AGAIN, 11: AGAIN, 14: NONE, 15: AGAIN, 16: AGAIN, 21: GONE };

// Straight to the native half: the plugin's JavaScript has a fallback for browsers that protects nothing.
async function asked(what, options) {
  const plugin = globalThis.Capacitor?.Plugins?.NativeBiometric;
  if (!plugin) throw new Error("These files work only inside the app.");
  try {
    return await plugin[what](options);
  } catch (error) {
    throw new Error(said[error.code] ?? `This phone's store of keys did not work (${error.message}).`);
  }
}

export async function unlock(passkey) {
  const { value } = await asked("getSecureData", { key: entry(passkey), title: "Assent", reason: "Open this phone's share" });
  if (!/^[0-9a-f]{64}$/.test(value)) throw new Error("This phone does not give the key that protects the share.");
  return unhex(value);
}

// A new key, beside any older one. It is read back before anything is sealed under it.
export async function make(name) {
  const { strongBiometryIsAvailable } = await asked("isAvailable", { useFallback: false });
  if (!strongBiometryIsAvailable) throw new Error(NONE);
  const passkey = random(16), value = hex(random(32));
  await asked("setData", { key: entry(passkey), value, accessControl: BIOMETRY_CURRENT_SET, title: `Assent: the share of ${name}` });
  const secret = await unlock(passkey);
  if (hex(secret) !== value) throw new Error("This phone gave another key back, so nothing can be protected by it.");
  return { passkey, secret };
}
