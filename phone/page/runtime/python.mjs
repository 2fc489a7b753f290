// Loads the Python interpreter, Assent and the two C libraries. The tests under Node use it too.

export async function begin({ loadPyodide, initWally, options, library, archive }) {
  const [python, wally] = await Promise.all([loadPyodide(options), initWally()]);
  const noise = wally._malloc(32);
  wally._wally_init(0);
  wally.HEAPU8.set(crypto.getRandomValues(new Uint8Array(32)), noise);
  wally._wally_secp_randomize(noise, 32);
  wally.HEAPU8.fill(0, noise, noise + 32);
  wally._free(noise);
  globalThis.wally = wally; // where the stand-in for wallycore looks for it
  python.FS.writeFile("/lib/libassent.so", new Uint8Array(library));
  if (archive) {
    python.FS.writeFile("/assent.zip", new Uint8Array(archive));
    python.runPython("import assent_unpack; assent_unpack.unpack()"); // phone/build/unpack.py
  }
  return python;
}
