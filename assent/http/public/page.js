// Asks the page's own URL whether its invoice is paid, and then loads that URL again (see pages.py).
const invoice = document.getElementById("invoice");
const status = document.getElementById("status");
const again = document.getElementById("again");
const copy = document.getElementById("copy");

const expiresMs = Date.now() + 1000 * invoice.dataset.life;
const lateMs = 5 * 60_000; // a payment that began in time can take a while to arrive

function show(text, { isPayable }) {
  invoice.style.visibility = "";
  invoice.hidden = !isPayable;
  again.hidden = isPayable;
  if (status.textContent !== text) status.textContent = text;
}

async function ask() {
  const options = {
    headers: { "X-Assent-Invoice": invoice.dataset.hash },
    redirect: "manual",
    cache: "no-store",
    signal: AbortSignal.timeout?.(10_000),
  };
  return fetch(location.href, options).catch(() => ({}));
}

async function watch() {
  const reply = document.hidden ? {} : await ask();
  if (reply.type === "opaqueredirect") {
    status.textContent = "Paid. One moment…";
    location.reload();
    return;
  }
  const hasAnswer = reply.status === 402 || reply.status === 409;
  if (Date.now() >= expiresMs) {
    show("This invoice has expired.", { isPayable: false });
    if (hasAnswer && Date.now() >= expiresMs + lateMs) return;
  } else if (reply.status === 409) {
    show("This browser has not kept the cookie for your pass. Allow cookies for this site, and get a new invoice.", { isPayable: false });
  } else if (hasAnswer) {
    show("Scan the code, or open your wallet. This page goes on by itself.", { isPayable: true });
  } else if (!document.hidden) {
    status.textContent = "The site does not answer. If you have paid, keep this page open.";
  }
  setTimeout(watch, hasAnswer || document.hidden ? 1000 : 3000);
}

// Nobody should pay before the site has seen that this browser keeps its cookie.
invoice.style.visibility = "hidden";
if (invoice.dataset.next) history.replaceState(null, "", invoice.dataset.next);
again.onclick = (event) => {
  event.preventDefault();
  location.reload();
};
copy.hidden = !navigator.clipboard;
copy.onclick = async () => {
  await navigator.clipboard.writeText(invoice.querySelector("code").textContent);
  copy.textContent = "Copied";
};
watch();
