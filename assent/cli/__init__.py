"""The command line. It parses arguments, prompts and prints; the workflows that it calls make the decisions.

`command_table` names the module of each command, and `commands` runs it. The subpackages group the commands. The
other loose modules are help and completion, a few commands of no group, and text that several groups share.
"""
