// In the app the files come with the signed release, and a newer one comes as an update of the app.

// An iPhone's web view may call itself a Safari tab, in which the page refuses to hold a share.
Object.defineProperty(navigator, "standalone", { value: true });

export async function installed(_newer) {
  await navigator.storage?.persist?.();
}
