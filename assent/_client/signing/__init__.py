"""Asking the nodes for a signature or for their verdicts, and reporting their answers."""
