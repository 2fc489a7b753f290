"""Records the commands, the manual's Python names and the error codes. Run it when a version is released."""

import json
from pathlib import Path

from stored import command_table, offered_names

from assent.cli.commands import _assent
from tools.errors_doc import all_codes

FOLDER = Path(__file__).parent


def write_table(name, table):
    lines = (f" {json.dumps(key)}: {json.dumps(entry)}" for key, entry in table.items())
    (FOLDER / name).write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    write_table("commands.json", command_table.table_of(_assent, "assent"))
    write_table("names.json", offered_names.table_of(offered_names.offered()))
    (FOLDER / "error-codes.txt").write_text("".join(f"{code}\n" for code in sorted(all_codes())))
