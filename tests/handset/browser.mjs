// Chromium as a phone, driven by a test: one JSON object a line in, one out. Each phone has a passkey of its own.
import { createInterface } from "node:readline";
import { createRequire } from "node:module";

const packages = createRequire(`${process.env.ASSENT_BROWSER_PACKAGES}/package.json`);
const { chromium } = packages("playwright-core");
const launch = {
  executablePath: process.env.ASSENT_CHROMIUM,
  args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run",
    ...process.argv.slice(2)],
};
const browser = await chromium.launch(launch);
const phones = new Map();

const acts = {
  async open({ phone, url, width = 390, height = 844, dark = false, script = "", servedBy = "", profile = "", scripts = true }) {
    const options = {
      javaScriptEnabled: scripts,
      viewport: { width, height }, deviceScaleFactor: 2, isMobile: true, hasTouch: true, acceptDownloads: true, locale: "en-GB",
      colorScheme: dark ? "dark" : "light", reducedMotion: "reduce", permissions: ["clipboard-read", "clipboard-write"],
    };
    // With a profile's folder, the phone has a Chromium of its own, which ends when the phone is closed.
    const context = await (profile ? chromium.launchPersistentContext(profile, { ...launch, ...options }) : browser.newContext(options));
    context.setDefaultTimeout(1000 * (process.env.ASSENT_BROWSER_WAIT_S ?? 90));
    const page = await context.newPage();
    const faults = [], hosts = new Set();
    const listen = (one) => {
      one.on("console", (said) => said.type() === "error" && faults.push(said.text()));
      one.on("pageerror", (error) => faults.push(String(error)));
    };
    context.on("page", listen);
    listen(page);
    context.on("request", (request) => hosts.add(new URL(request.url()).host));
    const line = await context.newCDPSession(page);
    await line.send("WebAuthn.enable");
    await line.send("WebAuthn.addVirtualAuthenticator", { options: {
      protocol: "ctap2", ctap2Version: "ctap2_1", transport: "internal", hasResidentKey: true, hasUserVerification: true, hasPrf: true,
      isUserVerified: true, automaticPresenceSimulation: true } });
    if (script) await context.addInitScript(script);
    // Like the app's web view, answer every request for the page's origin from elsewhere.
    // Chromium takes such a page for a public one, and lets it reach loopback only with this permission.
    if (servedBy) {
      await context.grantPermissions(["local-network-access"]);
      await context.route(`${url}**`, (route) => route.fetch({ url: route.request().url().replace(url, servedBy) })
        .then((response) => route.fulfill({ response }), () => route.abort())
        .catch(() => {})); // the phone was closed meanwhile
    }
    phones.set(phone, { context, page, faults, hosts });
    await page.goto(url);
  },
  async resize({ page }, { width, height, dark }) {
    await page.setViewportSize({ width, height });
    await page.emulateMedia({ colorScheme: dark ? "dark" : "light" });
  },
  // A banner stays pressable until its view is drawn, and its text may contain the name of the next button.
  async press({ page }, { name, role = "button" }) {
    const target = page.getByRole(role, { name, exact: false }).first();
    const leaves = await target.evaluate((element) => element.matches(".banner") && document.body.dataset.view);
    await target.click();
    if (leaves) await page.locator(`body:not([data-view="${leaves}"])`).waitFor();
  },
  unfold: ({ page }, { name }) => page.locator("summary", { hasText: name }).first().click(),
  // Only fields: the view before may still be there, with a chart whose description contains the label.
  type: ({ page }, { label, text }) => page.getByLabel(label).and(page.locator("input, textarea")).first().fill(text),
  async keys({ page }, { keys }) {
    for (const key of keys) await page.keyboard.press(key);
  },
  choose: ({ page }, { label, file }) => page.getByLabel(label).setInputFiles(file),
  sees: ({ page }, { heading, timeout = 10_000 }) => page.getByRole("heading", { level: 1, name: heading }).waitFor({ timeout }),
  at: ({ page }, { view, timeout = 10_000 }) => page.locator(`body[data-view="${view}"]`).waitFor({ timeout }),
  reads: ({ page }, { text, timeout = 10_000 }) => page.getByText(text).first().waitFor({ timeout }),
  text: ({ page }) => page.locator("body").innerText(),
  async picture({ page }, { path, whole = true }) {
    const size = page.viewportSize();
    const height = await page.evaluate(() => (document.activeElement?.blur(), document.documentElement.scrollHeight));
    if (whole) await page.setViewportSize({ ...size, height: Math.max(size.height, height) });
    await page.screenshot({ path });
    await page.setViewportSize(size);
  },
  run: ({ page }, { script }) => page.evaluate(script),
  async go({ page }, { url }) {
    await page.goto("about:blank");
    await page.goto(url);
  },
  reload: async ({ page }) => void (await page.reload()),
  offline: ({ context }, { off }) => context.setOffline(off),
  // A refused face blocks the virtual passkey for good, so the page is told what a phone tells it.
  face: ({ page }, { knows }) => page.evaluate((known) => {
    const all = navigator.credentials;
    if (known) delete all.get;
    else all.get = () => Promise.reject(new DOMException("", "NotAllowedError"));
  }, knows),
  async tab(phone, { url }) {
    const page = await phone.context.newPage();
    phones.set(url.phone, { ...phone, page });
    await page.goto(url.at);
  },
  faults: ({ faults, hosts }) => ({ faults: faults.splice(0), hosts: [...hosts] }),
  // What stands out of the screen, and what is too small for a finger.
  misfits: ({ page }) => page.evaluate(() => {
    const box = (one) => one.getBoundingClientRect();
    const out = [...document.querySelectorAll("body *:not(bdi, q)")].filter((one) => box(one).right > innerWidth + 1);
    const touched = document.querySelectorAll("button, input:not([type=checkbox], [type=radio]), select, textarea, summary, .choice");
    const small = [...touched].filter((one) => box(one).height && Math.min(box(one).height, box(one).width) < 44);
    return [...out, ...small].map((one) => one.outerHTML.slice(0, 150));
  }),
  // The text of the view with its details unfolded, except for commands and for what others wrote.
  ownText: ({ page }) => page.evaluate(() => {
    const copy = document.querySelector("main").cloneNode(true);
    for (const one of copy.querySelectorAll("details.command, bdi, textarea, .foreign")) one.remove();
    const texts = document.createTreeWalker(copy, NodeFilter.SHOW_TEXT), found = [];
    while (texts.nextNode()) found.push(texts.currentNode.data);
    return found.join(" ");
  }),
  async axe({ page }) {
    if (await page.evaluate(() => !window.axe)) await page.evaluate(`${packages("axe-core").source};0`);
    const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
    return violations.map(({ id, impact, nodes }) => ({ id, impact, where: nodes.map(({ html }) => html.slice(0, 200)) }));
  },
  async close({ context }, { phone }) {
    phones.delete(phone);
    await context.close();
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { act, ...args } = JSON.parse(line);
  let said;
  try {
    const known = phones.get(args.phone);
    said = { reply: (await (act === "open" ? acts.open(args) : acts[act](known, args))) ?? null };
  } catch (error) {
    said = { error: String(error.message ?? error).slice(0, 2000) };
  }
  process.stdout.write(`${JSON.stringify(said)}\n`);
}
process.exit(); // Playwright kills Chromium then; asked to close, it may take half a minute.
