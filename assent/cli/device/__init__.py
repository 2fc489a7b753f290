"""The commands that set up, run and watch one device.

Each command has a module. The dialogues of `assent start` and `assent join` are in `assent.cli.joining`, and the
workflows are in `assent._device`.
"""
