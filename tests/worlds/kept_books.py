"""A dashboard's history that stays open while a wallet changes, and its comparison with the whole export."""

from pathlib import Path

from msgspec import to_builtins
from worlds.whole_export import entries_of

from assent._client.books.cells import escape
from assent._client.books.export import Period, csv_lines
from assent._client.syncing.state import open_wallet
from assent.cli.common.known_wallet import known_wallet
from assent.events import ignore
from assent.phone.books import BooksParts
from assent.ui.history import PAGE, History
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.requests.service.books_payloads import BooksPart, GetBooks


class KeptBooks:
    """`sent` has the parts of the last update, and `before_part` runs before each is made."""

    def __init__(self):
        self.history = History(self)
        self.parts = BooksParts()
        self.synced = None
        self.sent = []
        self.before_part = lambda: None

    def wallet(self, name):
        return self.synced.known.wallet

    def call(self, name, wish, owner=None):
        self.before_part()
        part = self.parts.part(self.synced, "anna", decode(encode(wish), GetBooks))
        self.sent.append(part.data)
        return b"", decode(encode(part), BooksPart)

    def check(self, wallet):
        self.synced = wallet
        self.sent = []
        stamp = object()
        count = self.history.page("", stamp, "", "", Period(), 0)["count"]
        pages = (self.history.page("", stamp, "", "", Period(), skip) for skip in range(0, count, PAGE))
        kept = [_visible(entry) for page in pages for entry in page["entries"]]
        exported = entries_of("".join(csv_lines(self.synced, with_unpaid=True)))
        whole = [_visible(entry) for entry in to_builtins(exported)]
        assert len(kept) == len(whole), (kept, whole)
        for ours, theirs in zip(kept, whole, strict=True):
            assert ours == theirs, (ours, theirs)
        self._check_exports(exported[len(exported) // 2].at_s if exported else 0)

    def _check_exports(self, middle_s):
        sent = self.sent
        for period, with_unpaid in (
            (Period(), True),
            (Period(middle_s), False),
            (Period(None, middle_s), True),
        ):
            self.sent = []
            ours = self.history.export("", period, with_unpaid=with_unpaid)
            theirs = "".join(csv_lines(self.synced, period, with_unpaid=with_unpaid))
            assert ours == theirs, (ours, theirs)
        self.sent = sent

    def check_client(self, name):
        """Check a wallet of the client in the working directory."""
        datadir = DataDir(Path("client"), "regtest")
        with open_wallet(ignore, datadir, known_wallet(datadir, name)) as wallet:
            self.check(wallet)


def _visible(entry):
    """The page shows no balance beside a row that has moved no money. The export has no stages and no controls."""
    entry = entry | {"stage": "", "name": escape(entry["name"]), "note": escape(entry["note"])}
    return entry if entry["unpaid_sats"] is None else entry | {"balance_sats": None}
