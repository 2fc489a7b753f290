// The passkey's PRF output is the key that encrypts this phone's seed. It is derived after each biometric check,
// passed only to the worker, and never stored.
const SALT = new TextEncoder().encode("assent/phone/seed/v1");
const prf = { eval: { first: SALT } };
const random = (length) => crypto.getRandomValues(new Uint8Array(length));

const said = {
  NotAllowedError: "Face or finger was not recognised, or it took too long. Nothing was changed; try again.",
  InvalidStateError: "This phone has this passkey already.",
  NotSupportedError: "This phone has no passkeys that can protect a key.",
  SecurityError: "Passkeys work only where the app is served over HTTPS.",
};

async function asked(what, options) {
  if (!navigator.credentials || !window.PublicKeyCredential) throw new Error(said.NotSupportedError);
  try {
    return await navigator.credentials[what]({ publicKey: options });
  } catch (error) {
    throw new Error(said[error.name] ?? `The passkey did not work (${error.name}).`);
  }
}

const output = (credential) => {
  const found = credential.getClientExtensionResults().prf?.results?.first;
  return found && new Uint8Array(found);
};

export async function unlock(passkey) {
  const challenge = random(32);
  const got = await asked("get", {
    challenge,
    allowCredentials: [{ type: "public-key", id: passkey, transports: ["internal", "hybrid"] }],
    userVerification: "required",
    extensions: { prf },
  });
  const answers = JSON.parse(new TextDecoder().decode(got.response.clientDataJSON)).challenge;
  if (atob(answers.replaceAll("-", "+").replaceAll("_", "/")) !== String.fromCharCode(...challenge)) {
    throw new Error("The passkey gave an answer to an earlier question. Nothing was changed.");
  }
  const secret = output(got);
  if (secret?.length !== 32) throw new Error("This passkey does not give the key that protects the share.");
  return secret;
}

// Create a passkey and evaluate it twice. Some phones return a different output the second time, which would lose the seed.
export async function make(name) {
  const made = await asked("create", {
    rp: { name: "Assent" },
    user: { id: random(16), name: `Assent ${name}`, displayName: `Assent: the share of ${name}` },
    challenge: random(32),
    pubKeyCredParams: [{ type: "public-key", alg: -7 }, { type: "public-key", alg: -257 }],
    authenticatorSelection: { authenticatorAttachment: "platform", residentKey: "required", userVerification: "required" },
    extensions: { prf },
  });
  if (!made.getClientExtensionResults().prf?.enabled && !output(made)) {
    throw new Error("This phone's passkeys cannot protect a key. It takes iOS 18 or later, or Android 14 or later.");
  }
  const passkey = new Uint8Array(made.rawId);
  const first = output(made) ?? (await unlock(passkey));
  const again = await unlock(passkey);
  if (first.some((byte, at) => byte !== again[at])) {
    throw new Error("This phone's passkey gave two different answers, so nothing can be protected by it.");
  }
  first.fill(0);
  return { passkey, secret: again };
}
