// node run.mjs JSON: runs one module as a program in the phone's Python, and ends as it ends.
import { interpreter } from "../../phone/build/interpreter.mjs";

const { path, words, environment, ...how } = JSON.parse(process.argv[2]);
const python = await interpreter(how);
try {
  process.exitCode = python.runPython(`
import os, runpy, sys
sys.dont_write_bytecode = True
sys.path = [place for place in sys.path if place] + path
sys.argv = words
os.environ.update(environment)
os.chdir("/clone")
code = 0
try:
    runpy.run_module(words[0], run_name="__main__")
except SystemExit as ended:
    code = int(ended.code or 0)
sys.stdout.flush()
code
`, { globals: python.toPy({ path, words, environment }) });
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
