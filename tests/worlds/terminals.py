"""Asks a table of unlocked terminals as a node's control socket does."""

from cluster.admin.control.verbs import VerbTable


def ask_sessions(sessions, request, now, entropy):
    return VerbTable(sessions.verbs(), sessions.checks(), "unknown").handle(request, now, entropy)[0]
