"""The page's modules import each other in no cycle, and the dashboard loads only what it shares with a phone."""

import re
import subprocess
import sys
from graphlib import TopologicalSorter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
STATIC_IMPORT = re.compile(r"""^(?:import|export)\b(?:[^;"'`]*?\bfrom)?\s*["'](\.[^"']+)["']""", re.MULTILINE)


def test_the_pages_modules_have_no_import_cycle():
    imports = {
        module: {
            (module.parent / path).resolve() for path in STATIC_IMPORT.findall(module.read_text("utf-8"))
        }
        for module in (ROOT / "phone" / "page").rglob("*.mjs")
    }
    assert sum(map(len, imports.values())) > 200
    TopologicalSorter(imports).prepare()  # its CycleError names the modules


def test_the_dashboard_loads_neither_the_phones_node_nor_its_approver():
    script = "import sys, assent.ui.dashboard; print(*sys.modules)"
    run = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, check=True, text=True)
    loaded = {
        name.rpartition(".")[2] for name in run.stdout.split() if re.match(r"cluster\.(.+\.)?phone\.", name)
    }
    assert "drafts" in loaded
    assert loaded.isdisjoint({"node", "person", "running", "vault"})
