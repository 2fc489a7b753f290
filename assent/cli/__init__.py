"""The command line. It parses arguments, prompts and prints; the workflows that it calls make the decisions."""
