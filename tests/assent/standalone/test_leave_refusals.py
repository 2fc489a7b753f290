"""`leave.py` answers bad input with one line that names it, and prints no secret."""

import json
import re
import subprocess
from itertools import pairwise

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.damage import altered
from worlds.leaving import XPRVS, Kit, codes_in, file_of, secret_of, secrets_of

from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.backup_codes import split
from cluster.protocol.wallets.backup_paper import qr_parts

TWO = secrets_of("node0 node1")
WORDS = secret_of("node1").split()


@pytest.fixture
def kit(tmp_path):
    return Kit.written(tmp_path)


def refusal(done, typed=TWO):
    """Return the only line of a failed run, which must not quote what was typed."""
    assert (done.returncode, done.stdout) == (1, "")
    [line] = done.stderr.splitlines()
    assert not re.search(r"[xt]prv\w|[0-9a-f]{20}", line)
    assert [pair for pair in pairwise(typed.split()) if " ".join(pair) in line] == []
    return line


@pytest.mark.parametrize(
    ("shape", "signers", "named"),
    [
        ("frost", "", "too few phrases: wallet vault needs 2, and got 0"),
        ("frost", "node1", "too few phrases: wallet vault needs 2, and got 1"),
        ("musig", "node0 node2", "too few phrases: wallet vault needs 3, and got 2"),
        ("tree", "node2", "too few phrases: wallet vault needs 2, and got 1"),
        ("leaves", "heir", "too few phrases"),
        ("reshared-twice", "office new1", "too few phrases: wallet vault needs 3, and got 2"),
        ("frost", "node0 node0", "phrase 2 is the same as phrase 1"),
        ("frost", "node0 stranger", "phrase 2 has no share of wallet vault: it is another wallet's"),
        ("frost", "node0 node1 stranger", "phrase 3 has no share"),
        ("tree", "stranger", "phrase 1 has no share"),
        ("frost", "node0 new1", "backup is outdated"),
        (
            "reshared",
            "node1 new1",
            "different sets, which do not add up (phrase 1 is in [1], phrase 2 is in [2])",
        ),
        ("reshared-twice", "node1 new1 office", "different sets"),
        ("made-after-resharing", "node1", "phrase 1 has no share"),
        ("frost", "heir", "the xprv is not that of a co-signer or heir"),
        ("cosigned", "heir heir", "the same xprv was given twice"),
    ],
)
def test_signers_that_cannot_spend_are_named(kit, shape, signers, named):
    assert named in refusal(kit.run(file_of(shape), secrets_of(signers)), secrets_of(signers))


MISTYPED = {
    "swapped": ([WORDS[1], WORDS[0], *WORDS[2:]], "phrase 2 has a wrong checksum"),
    "misspelt": ([*WORDS[:6], WORDS[6] + "qq", *WORDS[7:]], "word 7 of phrase 2 is not on the BIP 39 list"),
    "ambiguous": (["a", *WORDS[1:]], "word 1 of phrase 2 is not on the BIP 39 list"),
    "short": (WORDS[:23], "phrase 2 ends after 23 words"),
    "short before another": ([*WORDS[:23], "\n", secret_of("node2")], "phrase 2 ends after 23 words"),
    "long": ([*WORDS, WORDS[0]], "phrase 2 has more than 24 words"),
    "misnumbered": (["1", WORDS[0], "1", *WORDS[1:]], "a wrong number before a word"),
    "xprv": ([XPRVS["heir"][:-1]], "the xprv is mistyped"),
}


@pytest.mark.parametrize("mistake", MISTYPED)
def test_a_mistyped_phrase_is_named_by_position(kit, mistake):
    words, named = MISTYPED[mistake]
    typed = secrets_of("node0") + " ".join(words)
    line = refusal(kit.run(file_of("frost"), typed), typed)
    assert named in line
    assert WORDS[6] not in line


@pytest.mark.parametrize(
    ("shape", "signers", "named"),
    [
        ("reshared", "node1", "removed or replaced"),
        ("frost", "stranger", "another wallet's"),
        ("frost", "", "--check tests one phrase, and got 0"),
        ("frost", "node0 node1", "--check tests one phrase, and got 2"),
    ],
)
def test_a_check_needs_one_phrase_of_a_present_member(kit, shape, signers, named):
    assert named in refusal(kit.run(file_of(shape), secrets_of(signers), "--check"))


def _changed(**changes):
    fields = json.loads(file_of("frost"))
    return json.dumps(fields | {name: change(fields[name]) for name, change in changes.items()})


def _flipped(text):
    return altered(bytes.fromhex(text), -1).hex()


def _codes(shape="frost", without="nothing"):
    return "\n".join(code for code in codes_in(file_of(shape)) if not code.startswith(without))


def _reprinted(**changes):
    """Return the codes of a changed backup, with right checksums."""
    backup = open_backup(file_of("frost"))[0]
    changed = {name: change(getattr(backup, name)) for name, change in changes.items()}
    return "\n".join(qr_parts(replace(backup, **changed)))


def _with_charter(at, *values):
    def change(charter):
        fields = msgpack.decode(charter)
        fields[at : at + 1] = values
        return encode(fields)

    return _reprinted(charter=change)


def _other_share(data):
    """Change the first of three encrypted shares, which three signatures follow."""
    return altered(data, -3 * 64 - 2 * 32 - 1)


def _miscanned():
    first, *rest = codes_in(file_of("frost"))
    return "\n".join([first[:99] + ("B" if first[99] == "A" else "A") + first[100:], *rest])


def _other_descriptor(_):
    return json.loads(file_of("index-20"))["descriptor"]


BACKUPS = {
    "empty": (lambda: "", "this is no backup file"),
    "a phrase": (lambda: TWO, "this is no backup file"),
    "binary": (lambda: bytes(range(256)) * 9, "this is no backup file"),
    "huge": (lambda: bytes(16 * 2**20 + 1), "more than 16,777,216 bytes"),
    "a missing code": (lambda: _codes(without="ASSENT1/2/"), "begins ASSENT1/2/"),
    "a missing link": (lambda: _codes("reshared", "ASSENT1/LINKS/2/"), "begins ASSENT1/LINKS/2/"),
    "a miscanned code": (_miscanned, "is damaged or altered; scan them again"),
    "two wallets": (lambda: _codes() + _codes("index-20"), "from different backups"),
    "cut JSON": (lambda: file_of("frost")[:900], "invalid JSON in line"),
    "deep JSON": (lambda: '["assent-backup",' + "[" * 100_000, "damaged or altered"),
    "not hex": (lambda: _changed(charter=lambda _: "xyz"), "a field is missing or malformed"),
    "altered roster": (lambda: _changed(roster=_flipped), "its checksum does not fit"),
    "altered recovery data": (lambda: _changed(recovery_data=_flipped), "its checksum does not fit"),
    "another descriptor": (lambda: _changed(descriptor=_other_descriptor), "its descriptor does not fit"),
    "no descriptor": (lambda: _changed(descriptor=lambda _: ""), "its descriptor does not fit"),
    "a forged share": (lambda: _reprinted(recovery_data=_other_share), "a share does not fit its public key"),
    "a forged name": (lambda: _with_charter(4, "\x1b[2J"), "a name has other characters"),
    "a newer file": (lambda: _changed(version=lambda _: 4), "a newer format"),
    "newer codes": (lambda: "\n".join(split("ASSENT2", b"later")), "a newer format"),
    "a newer backup in codes": (lambda: "\n".join(split("ASSENT1", encode([2]))), "a newer format"),
    "a newer charter": (lambda: _with_charter(0, 2), "a newer format"),
    "a newer standard": (lambda: _with_charter(6, "BIP445/1.0 ChillDKG/1.0"), "a newer format"),
    "a newer leaf": (lambda: _with_charter(12, [["x", "hash", [0], 1, 0, 0, b"", b""]]), "a newer format"),
    "an even field in the tail": (lambda: _with_charter(12, [], [[8, b""]]), "a newer format"),
}


@pytest.mark.parametrize("fault", BACKUPS)
def test_a_bad_backup_is_named(kit, fault):
    make, named = BACKUPS[fault]
    assert named in refusal(kit.run(make(), TWO))


def test_an_unreadable_link_can_be_omitted_for_the_first_phrases_only(kit):
    hint, torn = "or omit all ASSENT1/LINKS codes", _codes("reshared", "ASSENT1/LINKS/1/")
    cut = next(code for code in codes_in(file_of("reshared")) if "/LINKS/1/" in code)[:99]
    assert hint in refusal(kit.run(torn, TWO))
    assert hint in refusal(kit.run(f"{torn}\n{cut}", TWO))
    assert hint not in refusal(kit.run(_codes(without="ASSENT1/2/"), TWO))
    omitted = _codes("reshared", "ASSENT1/LINKS/")
    assert kit.run(omitted, TWO).returncode == 0
    assert "LINKS codes were not scanned" in refusal(kit.run(omitted, secret_of("new1")))


def test_the_word_list_must_be_bip_39s_with_any_line_ends(kit):
    path = kit.folder / "english.txt"
    words = path.read_bytes()
    path.write_bytes(words.replace(b"\n", b"\r\n"))
    assert kit.run(file_of("frost"), TWO).returncode == 0
    path.write_bytes(b"\n".join(reversed(words.split())))
    assert "english.txt has the wrong SHA-256" in refusal(kit.run(file_of("frost"), TWO))
    path.unlink()
    assert "english.txt is missing" in refusal(kit.run(file_of("frost"), TWO))


@pytest.mark.parametrize(("arguments", "code"), [([], 2), (WORDS, 2), ([" ".join(WORDS)], 1)])
def test_a_phrase_on_the_command_line_is_not_repeated(kit, arguments, code):
    command = [*kit.command(b"")[:-1], *arguments]
    done = subprocess.run(command, input="", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (code, "", 1)
    assert WORDS[0] not in done.stderr
