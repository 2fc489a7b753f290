// node pack.mjs NPM LIBRARY TREE OUT: runs pack.py in the phone's Python, which makes byte code only for itself.
import fs from "node:fs";
import { interpreter } from "./interpreter.mjs";

const [npm, library, tree, out] = process.argv.slice(2);
const python = await interpreter({ npm, library, mounted: { "/app": tree, "/out": out } });
try {
  python.runPython("import sys; AT_START = set(sys.modules)");
  python.FS.writeFile("/unpack.py", fs.readFileSync(new URL("unpack.py", import.meta.url)));
  python.runPython(fs.readFileSync(new URL("pack.py", import.meta.url), "utf8"));
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
