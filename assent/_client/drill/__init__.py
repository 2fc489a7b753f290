"""Drills (test signatures), and which nodes have passed one."""
