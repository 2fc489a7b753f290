// Loads the Python interpreter, Assent and the two C libraries. The tests under Node use it too.

// phone/build/pack.py writes the archive. The file system is in memory, so a module's file is deleted once it is imported.
const UNPACK = `
import lzma, marshal, os, sys, zipfile
from importlib.machinery import SourcelessFileLoader

def unpack():
    folders = set()
    with zipfile.ZipFile("/assent.zip") as archive, lzma.open(archive.open("files.xz")) as stream:
        while stream.peek():
            name, data = marshal.load(stream)
            folder = "/assent/" + name.rpartition("/")[0]
            if folder not in folders:
                os.makedirs(folder, exist_ok=True)
                folders.add(folder)
            with open("/assent/" + name, "wb", buffering=0) as file:
                file.write(data)
    os.remove("/assent.zip")

def run_once(loader, module, run=SourcelessFileLoader.exec_module):
    run(loader, module)
    os.remove(loader.path)

unpack()
SourcelessFileLoader.exec_module = run_once
sys.path.insert(0, "/assent")
`;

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
    python.runPython(UNPACK);
  }
  return python;
}
