"""Lays out a wallet's backup as one HTML page to print. It holds no secret, and its codes are no new format."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from html import escape

from cluster.errors import StateError
from cluster.protocol.members.copies import history_of, open_backup, sharing_in
from cluster.protocol.wallets.backup import Backup, Sharing, made_ms_in
from cluster.protocol.wallets.backup_channels import rules_in
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from taproot import RECEIVE, WalletPath

__all__ = ["is_sheet", "require_share", "sheet_html"]

# The steps take the first page. Three codes fit the width of A4, and four rows of them the height of Letter.
_STYLE = """
@page { margin: 10mm }
:root { color-scheme: only light }
body { font: 9.5pt/1.22 Arial, Helvetica, sans-serif; color: #000; background: #fff; max-width: 189mm; margin: 0 auto }
@media screen { body { padding: 4mm } }
h1 { font-size: 15pt; margin: 0 0 1.5mm }
h2 { font-size: 11pt; margin: 3mm 0 1mm }
p, ol, li { margin: 1mm 0 }
ol { padding-left: 5.5mm }
table { border-collapse: collapse; margin: 1mm 0 }
th { text-align: left; vertical-align: top; padding: 0 3mm 0 0; white-space: nowrap }
td { padding: 0 }
h1, td, code { overflow-wrap: anywhere }
code, pre { font: .95em/1.25 "Liberation Mono", Menlo, Consolas, monospace }
pre { white-space: pre-wrap; overflow-wrap: anywhere; margin: .3mm 0 .3mm 2mm }
.warning { border: .4mm solid; padding: .8mm 1.5mm }
#codes { break-before: page }
figure { display: inline-block; width: 60mm; margin: 0 1.4mm; text-align: center; font-size: 7pt; vertical-align: top }
figure, li { break-inside: avoid }
figcaption { margin-top: -.5mm; overflow-wrap: anywhere }
svg { display: block; shape-rendering: crispEdges }
"""

_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Sheet of Bitcoin wallet {name}</title>
<style>{style}</style>
<h1>Bitcoin wallet “{name}” ({network})</h1>
<p><b>Keep this sheet with the seed phrase (24 words). Without it, the seed phrases restore nothing.</b>
The sheet holds no secret and cannot spend, but whoever finds it sees the wallet's addresses.</p>
<table>
<tr><th>Threshold<td>{threshold}
<tr><th>Epoch<td>{epoch}. Of several sheets, use the highest; it serves all earlier seed phrases too.
<tr><th>First address<td>{address}
<tr><th>Created<td>{created}
<tr><th>SHA-256 of leave.py<td><code>{script_sha256}</code>
</table>
{warnings}
<h2>To move the coins</h2>
<p>Collect the seed phrases, and make a new wallet of your own.
<b>Never type a phrase into a website, or show it to anybody.</b>
Scan all {count} QR codes of the following pages into one text file, <code>scan.txt</code>, in any order:
paste them from any QR app, or scan the paper at 300 dpi and run <code>zbarimg *.png &gt; scan.txt</code>.
If a code is missed, scan again at another resolution, or that code alone, and add the result.
A PDF becomes images with <code>pdftoppm -r 300 -png FILE page</code>, and this sheet's HTML file serves as
<code>scan.txt</code> as it is. Then follow A or B, in a terminal in that folder.</p>
<p>Where to find Assent and <code>leave.py</code> (owner, fill this in): __________________________________</p>
<h2>A. With Assent, on Linux (<code>make install</code> in its source folder installs it)</h2>
<ol>
<li>Restore each seed phrase into a folder of its own: d1, then d2 and so on.
Note the node's name that is shown for d1.
Answer yes about the fingerprint, choose a passphrase, and ignore the advice that follows.
<pre>assent recover --backup scan.txt --no-restore-policy --datadir d1</pre>
<li>Save these lines as <code>rescue.yaml</code>, with an address of your new wallet for ADDRESS:
<pre>schema: 1
name: rescue
network: {network}
limits: {{amount: {{sent: unlimited}}, velocity: unlimited}}
tiers: [{{name: none, when: {{pays_only: own}}, then: refuse}}]
rescue: {{to: ADDRESS, fee: 200000sat}}</pre>
<li>Run these for each folder, always with the name of d1's node for NAME.
The second keeps running, so open a new terminal after it.
Answer yes to the third. Ignore warnings about the policy or a coordinator, and “not in quarantine”.
<pre>assent policy set rescue.yaml --datadir d1
assent node run --rescue NAME=tcp://127.0.0.1:7000 --datadir d1
assent quarantine end --datadir d1</pre>
<li>For SERVER, write an Electrum server as <code>ssl://HOST:PORT</code>; your new wallet may list some.
Then request the payment, at today's fee rate:
<pre>assent chain use SERVER --datadir d1
assent rescue --node --fee-rate 5sat/vB --listen tcp://127.0.0.1:7000 --datadir d1</pre>
<li>While that waits, run these for each folder in a new terminal. The first shows the ID, and the address to check.
Repeat steps 4 and 5 until no coins are left.
<pre>assent pending --datadir d1
assent approve ID --datadir d1</pre>
</ol>
<h2>B. Without Assent, on an offline computer with Python 3</h2>
<ol>
<li>Put <code>leave.py</code> and <code>english.txt</code> (BIP 39's word list) into the folder.
Assent's source has the script in <code>assent/standalone</code>.
Compare <code>sha256sum leave.py</code> with the published hash, or that on a sheet from <b>another device</b>,
because one stolen device can forge both script and sheet.
<li>Run <code>python3 leave.py scan.txt</code> and type the seed phrases. It prints two private descriptors.
<b>Whoever sees them can take the coins.</b>
<li>Import both into a wallet that accepts Taproot descriptors (only BDK was tested). Check the first address,
scan from January 2026 with a gap limit of 1000, and send all coins to your new wallet.
If coins are missing, scan again with 20,000. Keep the seed phrases until all coins have arrived.
</ol>
<div id="codes">{codes}</div>
</html>
"""


def sheet_html(backup_file: bytes, script_sha256: str) -> str:
    """Return the sheet for a backup file. Raise BackupError if that is invalid."""
    backup, wallet = open_backup(backup_file)
    shares = sharing_in(history_of(backup), wallet.first_charter)
    codes = qr_parts(backup, rules_in(backup_file).notes)
    name, epoch = wallet.charter.name, _epoch(backup, shares)
    warnings = (f'<p class="warning">{escape(text)}</p>' for text in _warnings(wallet, shares))
    return _PAGE.format(
        style=_STYLE,
        name=escape(name),
        network=escape(wallet.charter.network),
        threshold=escape(_threshold(wallet, shares)),
        epoch=epoch,
        address=_first_address(wallet),
        created=_created(made_ms_in(backup_file)),
        script_sha256=escape(script_sha256),
        warnings="\n".join(warnings),
        count=len(codes),
        codes="".join(_figures(codes, f"{name}, epoch {epoch}")),
    )


def require_share(backup_file: bytes, node: bytes) -> None:
    """Raise StateError unless the backup has a share for the node with this identity key."""
    charter = open_backup(backup_file)[1].charter
    if charter.participant(node) is None:
        raise StateError(
            f"this node has no share of wallet {charter.name}, so a sheet would not serve its seed phrase; a newcomer "
            "prints its sheet once it has its share",
            code="not-a-member",
        )


def is_sheet(data: bytes) -> bool:
    """Return True for the sheet's own file, as opposed to a scan of its printout.

    A browser that saves the page again may change its first lines and its encoding, but keeps its attributes.
    """
    return b"data-code=" in data.replace(b"\0", b"")


def _epoch(backup: Backup, shares: Sharing) -> str:
    """Return the roster's epoch with the shares', which is still the old one until a newcomer has its share."""
    return f"{backup.epoch} (shares {shares.epoch})"


def _threshold(wallet: Wallet, shares: Sharing) -> str:
    cosigners = [outsider.name for outsider in wallet.charter.outsiders if outsider.cosigns]
    phrases = f"the seed phrases of {', '.join(shares.holders)}"
    keys = f", and the external keys of {', '.join(cosigners)}" if cosigners else ""
    return f"{shares.threshold} of these {len(shares.holders) + len(cosigners)} are needed: {phrases}{keys}."


def _first_address(wallet: Wallet) -> str:
    if not wallet.may_receive:
        return "none yet"
    return f"<code>{wallet.public.address(WalletPath(RECEIVE, 0))}</code>"


def _created(made_ms: int) -> str:
    if not made_ms:
        return "unknown"
    return datetime.fromtimestamp(made_ms / 1000, UTC).date().isoformat()


def _warnings(wallet: Wallet, shares: Sharing) -> Iterator[str]:
    if not wallet.may_receive:
        yield "This copy lacks the owners' acknowledgements. Print it again once the wallet shows addresses."
    if not shares.final:
        yield (
            "A change of nodes was unfinished. This sheet does not serve a newcomer that had no share yet, even under "
            "one of the names above. Print it again once the change is done."
        )
    if is_channel_wallet(wallet.charter):
        yield (
            "This wallet has Lightning channels, whose coins neither A nor B reaches. They need Assent and a member's "
            "backup file: first follow `assent pages recover-channels`."
        )
    if any(outsider.cosigns for outsider in wallet.charter.outsiders):
        yield "If an external key must sign, follow B and type its xprv too, or see `assent pages rescue-everything`."
    if wallet.charter.leaves:
        yield "With too few seed phrases, a recovery key may still spend: see `assent pages inheritance`."


def _figures(codes: Sequence[str], label: str) -> Iterator[str]:
    """Draw the codes. Each figure also has its text, so that the HTML file itself serves as a backup."""
    import segno

    for code in codes:
        # The data looks random under any mask, and choosing the best would keep a phone busy for seconds.
        image = segno.make(code, error="m", micro=False, mask=0).svg_inline(omitsize=True)
        _, *series, number, count, _, _ = code.split("/")
        caption = escape(f"{''.join(series) or 'Code'} {number} of {count}: {label}")  # as an error names it
        yield f'<figure data-code="{escape(code)}">{image}<figcaption>{caption}</figcaption></figure>'
