// Opens page.html of a folder on a false clock, and leaves there a screenshot of frames in each form and size.
import { createRequire } from "node:module";
import { pathToFileURL } from "node:url";

const [packages, executablePath, folder] = process.argv.slice(2);
const browser = await createRequire(`${packages}/package.json`)("playwright-core").chromium.launch({
  executablePath,
  args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"],
});
const page = await browser.newPage({ viewport: { width: 720, height: 680 }, colorScheme: "dark" });
page.setDefaultTimeout(0);
const faults = [], loaded = [], places = [];
page.on("console", (said) => said.type() === "error" && faults.push(said.text()));
page.on("pageerror", (error) => faults.push(String(error)));
page.on("request", (request) => loaded.push(request.url()));
await page.clock.install({ time: 0 });
await page.clock.pauseAt(86_400_000);
await page.goto(pathToFileURL(`${folder}/page.html`).href);

for (const form of ["BBQr", "UR"]) {
  await page.selectOption("#form", form);
  for (const size of ["Fine", "Medium", "Coarse"]) {
    await page.selectOption("#size", size);
    for (let left = Number((await page.textContent("#place")).split(" ").pop()); left; left--) {
      await page.screenshot({ path: `${folder}/${form}-${size}-${left}.png` });
      await page.clock.runFor(250);
    }
  }
}
await page.selectOption("#form", "BBQr");
for (const act of [() => page.selectOption("#speed", "1"), () => page.click("#pause"), () => page.click("#next")]) {
  await act();
  await page.clock.runFor(1300);
  places.push(await page.textContent("#place"));
}
console.log(JSON.stringify({ faults, loaded, places, title: await page.textContent("h1") }));
await browser.close();
