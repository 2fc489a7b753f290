"""Reads a whole export at once, as a reference for what the dashboard builds from pages."""

from assent.ui.entries import check_amounts, moved_sats, parse_entries


def entries_of(books):
    """Parse a whole export into entries, newest first. Raise PeerError if it is malformed."""
    entries = parse_entries(books)
    check_amounts(moved_sats(entries))
    # Blocks are not in the order of their times, and each balance follows from the row before it.
    latest_s, keys = 0, []
    for entry in entries:
        latest_s = latest_s if entry.unpaid_sats is not None else max(latest_s, entry.at_s)
        keys.append(latest_s if entry.unpaid_sats is None else entry.at_s)
    return [entries[at] for at in sorted(range(len(entries)), key=lambda at: (keys[at], at), reverse=True)]
