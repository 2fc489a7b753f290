// Takes the place of release.mjs in WebKitGTK: no service worker, a passkey by script, and a list of what went wrong.
export async function installed() {}

window.faults = [];
for (const kind of ["error", "unhandledrejection", "securitypolicyviolation"]) {
  addEventListener(kind, (event) => faults.push(String(event.message ?? event.reason ?? event.violatedDirective)));
}

const answer = async ({ publicKey }) => ({
  rawId: new Uint8Array(16).buffer,
  response: { clientDataJSON: new TextEncoder().encode(JSON.stringify({ challenge: btoa(String.fromCharCode(...publicKey.challenge)) })) },
  getClientExtensionResults: () => ({ prf: { enabled: true, results: { first: new Uint8Array(32).fill(7).buffer } } }),
});
window.PublicKeyCredential ??= class {};
Object.defineProperty(navigator, "credentials", { value: Object.create({ create: answer, get: answer }) });
