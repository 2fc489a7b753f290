// The passkey's PRF output is the key that encrypts this phone's seed. It is derived after each biometric check,
// passed only to the worker, and never stored.
import { t } from "./text.mjs";

const SALT = new TextEncoder().encode("assent/phone/seed/v1");
const prf = { eval: { first: SALT } };
const random = (length) => crypto.getRandomValues(new Uint8Array(length));

const said = {
  NotAllowedError: "passkey.cancelled",
  InvalidStateError: "passkey.exists",
  SecurityError: "passkey.insecure",
};

// The address that the passkey and the storage belong to.
export const webAddress = () => location.host;

async function asked(what, options) {
  const unsupported = what === "create" ? "passkey.no-prf" : "passkey.no-secret";
  if (!navigator.credentials || !window.PublicKeyCredential) throw new Error(t(unsupported));
  try {
    return await navigator.credentials[what]({ publicKey: options });
  } catch (error) {
    const key = error.name === "NotSupportedError" ? unsupported : said[error.name];
    throw new Error(t(key ?? "passkey.failed", { reason: error.name }));
  }
}

const output = (credential) => {
  const found = credential.getClientExtensionResults().prf?.results?.first;
  return found && new Uint8Array(found);
};

export const unlock = (passkey) => evaluated(passkey, "passkey.no-secret");

// `lacking` names the text for a passkey without a PRF.
async function evaluated(passkey, lacking) {
  const challenge = random(32);
  const got = await asked("get", {
    challenge,
    allowCredentials: [{ type: "public-key", id: passkey, transports: ["internal", "hybrid"] }],
    userVerification: "required",
    extensions: { prf },
  });
  const answers = JSON.parse(new TextDecoder().decode(got.response.clientDataJSON)).challenge;
  if (atob(answers.replaceAll("-", "+").replaceAll("_", "/")) !== String.fromCharCode(...challenge)) {
    throw new Error(t("passkey.replayed"));
  }
  const secret = output(got);
  if (secret?.length !== 32) throw new Error(t(lacking));
  return secret;
}

// Create a passkey and evaluate it twice. Some phones return a different output the second time, which would lose the seed.
export async function make(name) {
  const made = await asked("create", {
    rp: { name: t("app.name") },
    user: { id: random(16), name: t("passkey.name", { name }), displayName: t("passkey.label", { name }) },
    challenge: random(32),
    pubKeyCredParams: [{ type: "public-key", alg: -7 }, { type: "public-key", alg: -257 }],
    authenticatorSelection: { authenticatorAttachment: "platform", residentKey: "required", userVerification: "required" },
    extensions: { prf },
  });
  if (!made.getClientExtensionResults().prf?.enabled && !output(made)) {
    throw new Error(t("passkey.no-prf"));
  }
  const passkey = new Uint8Array(made.rawId);
  const first = output(made) ?? (await evaluated(passkey, "passkey.no-prf"));
  const again = await evaluated(passkey, "passkey.no-prf");
  if (first.some((byte, at) => byte !== again[at])) {
    throw new Error(t("passkey.unstable"));
  }
  first.fill(0);
  return { passkey, secret: again };
}
