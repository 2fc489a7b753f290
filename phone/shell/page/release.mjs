// The native app's files are part of the signed release, and a newer release is an app update.

// An iPhone's web view may identify as a Safari tab, where the page refuses to hold a share.
Object.defineProperty(navigator, "standalone", { value: true });

export async function installed(_newer) {
  await navigator.storage?.persist?.();
}
