"""One page that shows a bundle as an animation, and can load nothing."""

from __future__ import annotations

import base64
import hashlib
import html
import json
from contextlib import suppress

from cluster.airgap.limits import TooManyFrames
from cluster.airgap.qr import LARGEST, modules
from cluster.airgap.series import FORMS, Series, series

__all__ = ["BEGINNING", "page"]

BEGINNING = "<!doctype html>\n<!-- assent-bundle -->\n"
"""By this a page of ours is known, and may be replaced."""

_SIZES = {LARGEST: "Fine", 18: "Medium", 11: "Coarse"}
_WORTH_FRAMES = 240
"""A coarser series is left out when showing it takes more than a minute."""

_STYLE = """
:root { color-scheme: only light; font: 16px system-ui, sans-serif; color: #111; background: #fff }
body { margin: 0 }
main { height: 100dvh; box-sizing: border-box; padding: 8px; display: flex; flex-direction: column; gap: 6px }
h1, p { font-size: 1rem; margin: 0; text-align: center; overflow-wrap: anywhere; font-variant-numeric: tabular-nums }
#stage { flex: 1; min-height: 140px; display: grid; place-content: center; overflow: hidden }
#choices { display: flex; flex-wrap: wrap; gap: 6px 16px; justify-content: center }
canvas { image-rendering: pixelated }
select, button { font: inherit; min-height: 40px; padding: 0 10px }
"""

_SCRIPT = """
const [data, stage, code, place, form, size, speed, pause] =
  ["data", "stage", "code", "place", "form", "size", "speed", "pause"].map((id) => document.getElementById(id));
const all = JSON.parse(data.textContent);
let step = 0, timer;

function draw() {
  const { side, count, frames } = all[form.value][size.value];
  const at = step % frames.length, bits = atob(frames[at]), whole = side + 8;
  place.textContent = at < count ? `Frame ${at + 1} of ${count}` : `Spare frame ${at + 1 - count}`;
  // Whole pixels for each module, or a camera sees uneven ones.
  const room = Math.min(stage.clientWidth, stage.clientHeight) * devicePixelRatio;
  code.style.width = `${Math.max(1, Math.floor(room / whole)) * whole / devicePixelRatio}px`;
  code.width = code.height = whole;
  const pen = code.getContext("2d");
  pen.fillStyle = "#fff";
  pen.fillRect(0, 0, whole, whole);
  pen.fillStyle = "#000";
  for (let bit = 0; bit < side * side; bit++) {
    if (bits.charCodeAt(bit >> 3) & 128 >> bit % 8) pen.fillRect(4 + bit % side, 4 + Math.floor(bit / side), 1, 1);
  }
}
function play() {
  clearInterval(timer);
  if (pause.textContent === "Pause") timer = setInterval(() => { step++; draw(); }, 1000 / speed.value);
}
function restart() { step = 0; draw(); }
function offerSizes() {
  const chosen = size.value;
  size.replaceChildren(...Object.entries(all[form.value]).map(([name, { count }]) =>
    new Option(`${name}, ${count} frame${count > 1 ? "s" : ""}`, name, false, name === chosen)));
  restart();
}
form.append(...Object.keys(all).map((name) => new Option(name)));
form.onchange = offerSizes;
size.onchange = restart;
speed.onchange = play;
pause.onclick = () => { pause.textContent = pause.textContent === "Pause" ? "Play" : "Pause"; play(); };
document.getElementById("next").onclick = () => { pause.textContent = "Play"; play(); step++; draw(); };
onresize = draw;
offerSizes();
play();
"""

_PAGE = """<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="{allowed}">
<title>Assent: {name}</title>
<style>{style}</style>
<main>
<h1>{name}, {size:,} bytes</h1>
<p>Show this to the other device's camera. If it reads nothing, choose a coarser size.</p>
<noscript><p>The codes need JavaScript.</p></noscript>
<div id="stage"><canvas id="code" role="img" aria-label="Animated QR code"></canvas></div>
<p id="place"></p>
<div id="choices">
<label>Form <select id="form"></select></label>
<label>Size <select id="size"></select></label>
<label>Frames a second <select id="speed"><option>1<option>2<option selected>4<option>8</select></label>
<span><button id="pause">Pause</button> <button id="next">Next</button></span>
</div>
</main>
<script id="data" type="application/json">{data}</script>
<script>{script}</script>
</html>
"""


def page(data: bytes, name: str) -> str:
    """The page, with both forms in up to three sizes; TooManyFrames where no series holds the data."""
    drawn: dict[str, dict[str, object]] = {}
    for form, spelled in FORMS.items():
        for version, size in _SIZES.items():
            with suppress(TooManyFrames):
                one = series(data, form, version)
                if version == LARGEST or one.count <= _WORTH_FRAMES:
                    drawn.setdefault(spelled, {})[size] = _drawn(one)
    if not drawn:
        raise TooManyFrames
    return BEGINNING + _PAGE.format(
        allowed=f"default-src 'none'; style-src {_hash(_STYLE)}; script-src {_hash(_SCRIPT)}",
        name=html.escape(name),
        size=len(data),
        style=_STYLE,
        script=_SCRIPT,
        data=json.dumps(drawn),
    )


def _drawn(one: Series) -> dict[str, object]:
    steps = one.count + (min(one.count // 2, 30) if one.form == "ur" else 0)
    frames = [_packed(modules(one.frame(step), one.version)) for step in range(steps)]
    return {"side": 17 + 4 * one.version, "count": one.count, "frames": frames}


def _packed(rows: tuple[bytes, ...]) -> str:
    bits = b"".join(rows).translate(bytes.maketrans(b"\0\1", b"01"))
    bits += b"0" * (-len(bits) % 8)
    return base64.b64encode(int(bits, 2).to_bytes(len(bits) // 8)).decode()


def _hash(source: str) -> str:
    return f"'sha256-{base64.b64encode(hashlib.sha256(source.encode()).digest()).decode()}'"
