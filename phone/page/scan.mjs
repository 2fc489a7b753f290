// Scan until the camera sees a QR code; return "" if the owner cancels. No image leaves the page.
import { el } from "./dom.mjs";
import { t } from "./text.mjs";

// For animated codes, `missing` receives each code and returns the progress, or a falsy value once all have arrived.
export async function scan(missing = () => "") {
  const { decodeQR } = await import("./qr/decode.js").catch(() => { throw new Error(t("scan.no-decoder")); });
  const stream = await navigator.mediaDevices?.getUserMedia({ video: { facingMode: "environment", width: 1280 } }).catch(() => {});
  if (!stream) throw new Error(t("scan.no-camera"));
  const video = Object.assign(el("video", { playsinline: true, autoplay: true }), { muted: true, srcObject: stream });
  const said = el("p", { role: "status" });
  const dialog = el("dialog", { "aria-label": t("scan.title") }, video, said, el("button", { type: "button", onclick: () => dialog.close() }, t("do.cancel")));
  const canvas = el("canvas"), context = canvas.getContext("2d", { willReadFrequently: true });
  document.body.append(dialog);
  dialog.showModal();
  try {
    while (dialog.open) {
      await new Promise((later) => setTimeout(later, said.textContent ? 30 : 150));
      if (!video.videoWidth) continue;
      [canvas.width, canvas.height] = [video.videoWidth, video.videoHeight];
      context.drawImage(video, 0, 0);
      let text;
      try {
        text = decodeQR(context.getImageData(0, 0, canvas.width, canvas.height));
      } catch {
        continue; // no code in this frame
      }
      said.textContent = (await missing(text)) || "";
      if (!said.textContent) return text;
    }
    return "";
  } finally {
    for (const track of stream.getTracks()) track.stop();
    dialog.remove();
  }
}
