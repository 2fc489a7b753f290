"""Compiles libsecp256k1, libsodium and libyaml into one WebAssembly module for Python to load.

WebAssembly has no 128-bit multiplication. Emulating it is three times slower, and WebKit occasionally gave a
wrong result while recompiling such code, so both curve libraries are built with 64-bit multiplication only.
"""

from __future__ import annotations

import hashlib
import re
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from phone.build.inputs import HERE, BuildError, Inputs, cache, run

NATIVE = HERE.parent / "native"

_FLAGS = ("-O3", "-fPIC", "-fvisibility=hidden", "-w")
_SECP256K1 = (
    "-DUSE_FORCE_WIDEMUL_INT64=1",
    "-DUSE_EXTERNAL_DEFAULT_CALLBACKS=1",
    "-DENABLE_MODULE_ECDH=1",
    "-DENABLE_MODULE_SCHNORRSIG=1",
    "-DENABLE_MODULE_EXTRAKEYS=1",
    "-DENABLE_MODULE_MUSIG=1",
    "-DENABLE_MODULE_RECOVERY=1",
    "-DECMULT_WINDOW_SIZE=10",
    "-DCOMB_BLOCKS=43",
    "-DCOMB_TEETH=6",
    "-Isecp256k1",
    "-Isecp256k1/include",
    "-Isecp256k1/src",
)
_SODIUM = (
    "-DCONFIGURED=1",
    "-DNATIVE_LITTLE_ENDIAN=1",
    "-DSODIUM_STATIC=1",
    "-DHAVE_WEAK_SYMBOLS=1",
    "-Isodium/include/sodium",
    "-Isodium/include",
)
_SODIUM_USED = re.compile(
    r"crypto_sign/ed25519|core/ed25519/ref10|hash/sha512|scalarmult/curve25519/(ref10|scal)|scalarmult/crypto_scal"
    r"|crypto_verify|aead/xchacha|aead/chacha|stream/chacha20/(ref|stream)|core/hchacha20"
    r"|onetimeauth/(poly1305/(donna|one)|crypto)|pwhash/argon2"
    r"|generichash/(crypto|blake2b/(gen|ref/(blake2b-(ref|compress-ref)|gen)))|sodium/(core|runtime|utils)"
)
_LINKED = ("-O3", "-sSIDE_MODULE=2", "-sWASM_BIGINT=1")

_SCANNER = (
    (
        r"!IS_BLANKZ_AT\([^)]*\)(?=\) \{[^;]*found unexpected ':')",
        'memchr(",?[]{}", parser->buffer.pointer[1], 6)',
    ),
    (r"(?<=','\)) \|\| CHECK\([^)]*':'\)\s+\|\| CHECK\([^)]*'\?'\)", ""),
)
"""Two patches for this source, libyaml 0.1.7, which rejects `[07:00]`.

They make it parse `:` and `?` inside brackets like the libyaml of other nodes. `make test-pyodide` compares the
two.
"""


def library(inputs: Inputs) -> Path:
    """Return the compiled module, from the cache if its sources and flags are unchanged."""
    digest = hashlib.sha256(
        repr((_FLAGS, _SECP256K1, _SODIUM, _SODIUM_USED.pattern, _LINKED, _SCANNER)).encode()
    )
    locks = [HERE / name for name in ("sources.lock", "crate.lock")]
    for file in (*locks, *sorted(NATIVE.iterdir())):
        digest.update(hashlib.sha256(file.read_bytes()).digest())
    cached = cache() / f"library-{digest.hexdigest()[:16]}.wasm"
    if not cached.exists():
        with TemporaryDirectory() as work:
            module = _compiled(inputs, Path(work))
            shutil.copy(module, cached.with_suffix(".new"))
        cached.with_suffix(".new").rename(cached)
    return cached


def _compiled(inputs: Inputs, work: Path) -> Path:
    _copy_sources(inputs, work)
    _patch_scanner(work / "yaml" / "scanner.c")
    units: list[tuple[str, tuple[str, ...]]] = [
        (f"secp256k1/src/{name}.c", _SECP256K1)
        for name in ("secp256k1", "precomputed_ecmult", "precomputed_ecmult_gen")
    ]
    sodium = (path.relative_to(work).as_posix() for path in sorted((work / "sodium").rglob("*.c")))
    units += [(path, _SODIUM) for path in sodium if _SODIUM_USED.search(path)]
    units += [(f"yaml/{name}.c", ("-Iyaml",)) for name in ("api", "reader", "scanner", "parser")]
    units += [("native/glue.c", ()), ("native/yaml_events.c", ("-Iyaml",))]
    objects = [f"{index:03}.o" for index in range(len(units))]
    for (source, flags), object_file in zip(units, objects, strict=True):
        run("emcc", *_FLAGS, *flags, "-c", source, "-o", object_file, cwd=work)
    names = (NATIVE / "exports.txt").read_text(encoding="ascii").split()
    exported = "-sEXPORTED_FUNCTIONS=" + ",".join(f"_{name}" for name in names)
    run("emcc", *_LINKED, exported, "-o", "libassent.wasm", *objects, cwd=work)
    return work / "libassent.wasm"


def _patch_scanner(file: Path) -> None:
    text = file.read_text(encoding="utf-8")
    for old, new in _SCANNER:
        text, times = re.subn(old, new, text)
        if times != 1:
            raise BuildError(
                "libyaml's scanner has changed; check whether phone/build/library.py still needs to patch it"
            )
    file.write_text(text, encoding="utf-8")


def _copy_sources(inputs: Inputs, work: Path) -> None:
    """Copy the sources into `work`, under names that are the same on every machine."""
    for name, source in (
        ("secp256k1", inputs.secp256k1),
        ("sodium", inputs.sodium),
        ("yaml", inputs.yaml),
        ("native", NATIVE),
    ):
        shutil.copytree(source, work / name)
    for file in (work / "secp256k1").rglob("*.[ch]"):  # undo the crate's symbol prefix
        text = file.read_text(encoding="utf-8")
        file.write_text(re.sub(r"rustsecp256k1_v0_14(_1)?_", "secp256k1_", text), encoding="utf-8")
    header = work / "sodium" / "include" / "sodium" / "version.h"
    text = header.with_name("version.h.in").read_text(encoding="utf-8")
    header.write_text(
        re.sub(r"@\w+@", lambda match: "0" if "MAJOR" in match[0] or "MINOR" in match[0] else "", text)
    )
