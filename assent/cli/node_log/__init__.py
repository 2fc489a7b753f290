"""`assent node log`: its options, and its output as text, JSON and CSV."""
