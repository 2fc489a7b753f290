// In the native app, the key that encrypts the seed is 32 random bytes in the Keychain or Keystore. The operating
// system requires a biometric check for every read; we do not rely on a check of our own.
import { t } from "./text.mjs";

const BIOMETRY_CURRENT_SET = 1; // a thief who knows the passcode and enrols a finger destroys the key

const random = (length) => crypto.getRandomValues(new Uint8Array(length));
const hex = (data) => [...data].map((byte) => byte.toString(16).padStart(2, "0")).join("");
const unhex = (text) => Uint8Array.from(text.match(/../g), (pair) => parseInt(pair, 16));
const entry = (passkey) => `assent.key.${hex(passkey)}`;

const AGAIN = "passkey.cancelled";
const BLOCKED = "keystore.blocked";
const NONE = "keystore.none";
const GONE = "keystore.gone";
// By the plugin's BiometricAuthError.
const said = { 1: NONE, 2: BLOCKED, 3: NONE, 4: BLOCKED, 10: AGAIN, 11: AGAIN, 14: NONE, 15: AGAIN, 16: AGAIN, 21: GONE };

// The key and the storage belong to the app, not to a web address.
export const webAddress = () => "";

// Call the native plugin directly: its JavaScript wrapper has a browser fallback that protects nothing.
async function asked(what, options) {
  const plugin = globalThis.Capacitor?.Plugins?.NativeBiometric;
  if (!plugin) throw new Error(t("keystore.outside"));
  try {
    return await plugin[what](options);
  } catch (error) {
    throw new Error(t(said[error.code] ?? "keystore.failed", { reason: error.message }));
  }
}

export async function unlock(passkey) {
  const { value } = await asked("getSecureData", { key: entry(passkey), title: t("app.name"), reason: t("keystore.reason") });
  if (!/^[0-9a-f]{64}$/.test(value)) throw new Error(t("keystore.no-secret"));
  return unhex(value);
}

// Create a key without replacing older ones, and read it back before anything is encrypted with it.
export async function make(name) {
  const { strongBiometryIsAvailable } = await asked("isAvailable", { useFallback: false });
  if (!strongBiometryIsAvailable) throw new Error(t(NONE));
  const passkey = random(16), value = hex(random(32));
  await asked("setData", { key: entry(passkey), value, accessControl: BIOMETRY_CURRENT_SET, title: t("passkey.label", { name }) });
  const secret = await unlock(passkey);
  if (hex(secret) !== value) throw new Error(t("keystore.unstable"));
  return { passkey, secret };
}
