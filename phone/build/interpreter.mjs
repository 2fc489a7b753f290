// Python as the phone has it, under Node: built from its packages, or with `page` the very files of a finished page.
import fs from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { begin } from "../page/runtime/python.mjs";

// The same bytes each time, and no columns for tracebacks that nobody reads.
const env = { HOME: "/home/pyodide", PYTHONHASHSEED: "0", PYTHONNODEBUGRANGES: "1" };

export async function interpreter({ npm, library, page, mounted = {} }) {
  const from = (file) => import(pathToFileURL(path.resolve(npm, file)).href);
  const { loadPyodide } = await from("pyodide/pyodide.mjs");
  const { default: wally } = await from("wallycore/libwally_wasm/wallycore.js");
  const initWally = () => wally(page ? { wasmBinary: fs.readFileSync(path.join(page, "wally/wallycore.wasm")) } : {});
  const options = { env, ...(page && { stdLibURL: path.resolve(page, "pyodide/python_stdlib.zip") }) };
  const archive = page && fs.readFileSync(path.join(page, "assent.zip"));
  const python = await begin({ loadPyodide, initWally, options, library: fs.readFileSync(library), archive });
  for (const [inside, outside] of Object.entries(mounted)) {
    python.FS.mkdirTree(inside);
    python.mountNodeFS(inside, fs.realpathSync(outside));
  }
  return python;
}
