"""Exercises each feature of a phone's node once. The output must be the same natively and in the packed page.

In the page, this catches late imports that were not packed and calls that a stand-in lacks.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from hashlib import sha256
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from random import Random

from nacl.bindings import crypto_scalarmult_base
from nacl.pwhash import argon2id
from profiles.shipped import NAMES, texts
from signers.reshare_runs import first, forge, hosts

from cluster.features.phone.device.selfcheck import check_answers
from cluster.features.phone.device.wallet.typed import Typed
from cluster.io.settings.files import parse_settings, profile_of_texts
from cluster.io.settings.time_zones import _names, zone_of
from cluster.protocol.inputs.lnurl import read_lnurl
from cluster.protocol.keys.sealed import seal_with_key
from cluster.protocol.keys.seed import Seed
from cluster.protocol.wallets.backup_paper import qr_png
from frost.reshare import accuse, convicts
from policy.explaining.prose import explain_profile
from policy.trying.golden import run_cases
from taproot import Network, address_to_script, require_c_backend
from taproot.descriptors import branch_scripts
from taproot.lightning.invoices import read_invoice
from taproot.scripts import describe_script
from taproot.uri import read_link

ROOT = Path(__file__).parents[2]
Answers = Iterator[tuple[str, object]]


class OtherMachines:
    """Imports the coordinator and the client from the source tree, since the page does not include them."""

    @staticmethod
    def find_spec(name: str, *_: object) -> ModuleSpec | None:
        if not name.startswith("cluster."):
            return None
        return PathFinder.find_spec(name, [str(ROOT.joinpath(*name.split(".")[:-1]))])


def policies() -> Answers:
    for name in NAMES:
        profile = profile_of_texts(texts(name).text, texts(name).base)
        yield f"prose of {name}", explain_profile(profile)
        yield f"cases of {name}", [(one.outcome, one.codes) for one in run_cases(profile)]
    yield "every time zone", [zone_of(name).name for name in sorted(_names())]
    misspelt = texts("inheritance").text.replace("Europe/Berlin", "berlin")
    for text in (misspelt, "a: [", "a: &b c", "a: \x01", "ä: 'ö", "a: 1\na: 2", "schema: 1\nnmae: x"):
        try:
            profile_of_texts(text, "")
        except ValueError as refused:
            yield f"refused {text[:12]!r}", str(refused)


def yaml_texts() -> Answers:
    """The page's libyaml is of another version: both give the same tree, or both refuse."""
    random = Random(1)
    pieces = (*"ab1ä:::?,[]{}#-'\"\\/!&*%|> \n\t", ": ", ", ", "- ", "\n  ", "07:00", "---", "...", "\ufeff")
    frames = (
        "@",
        "a: @\n",
        "a: [@]\n",
        "a: [b@]",
        "a: {b: c@}\n",
        "a: {@}",
        'a: "@"',
        "a:\n  - b@\n",
        "@a: b\n",
    )
    for _ in range(10_000):
        text = random.choice(frames).replace("@", "".join(random.choices(pieces, k=random.randint(1, 4))))
        try:
            yield ascii(text), parse_settings(text, "text")
        except ValueError:
            yield ascii(text), "refused"


def addresses() -> Answers:
    short, long = "11" * 20, "22" * 32
    scripts = (
        f"76a914{short}88ac",
        f"a914{short}87",
        f"0014{short}",
        f"0020{long}",
        f"5220{long}",
        "6a0100",
        "51",
    )
    for network in Network:
        for script in scripts:
            kind, address = describe_script(bytes.fromhex(script), network)
            yield f"{kind} on {network.value}", address
            if address and script[:2] != "52":
                uri = f"bitcoin:{address}?amount=0.015&label=caf%C3%A9"
                assert (read_link(uri).sats, address_to_script(address, network).hex()) == (1_500_000, script)
    invoice = (
        "lnbcrt50n1qqqqqqppp5qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqsp5qqqqqqqqqqqqqqqqqqqq"
        "qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqdq9w3jkznp4qfwtmurydewmf64rnrektuh20g8r6svm0cpnpcuuay4ammw2cnum"
        "c7ztr3es056nrh2ckjqaxfrtavc4x6trfapft0dha4cu58jtg4w4370c2zwrkp83e8zwrrsr6667n498fuaw5rz9m5e6lwx"
        "g2s2262ngqrpc0c4"
    )
    yield "an invoice, whose payee is recovered", read_invoice(invoice)
    yield "a link's label", read_link("bitcoin:?label=caf%C3%A9 20% off").label
    yield "a QR code", qr_png("bitcoin:")[:24]  # its size; the rest depends on the version of zlib


def forms() -> Answers:
    """The modules that the acts for paying import late."""
    from cluster.admin.control.refusals import Overruled, Transfer
    from cluster.admin.payment_links import payment_link
    from cluster.features.phone.device.wallet.stored_alarms import AlarmsRecord, msgpack
    from cluster.protocol.payees.shown import Payment
    from policy.explaining.asking import asked_because

    yield "a link to pay", payment_link("bcrt1q", "٥٠٠\u202f000 sat", "café & co")
    signed = Transfer("savings", "ab", ("cd:0",), (Payment("bcrt1q", 5),), 5, 1, 2)
    stored = msgpack.encode(AlarmsRecord((Overruled("owner", signed),), ("ab",)))
    yield "a stored alarm", (stored, msgpack.decode(stored, type=AlarmsRecord))
    yield "why a policy asks", asked_because.__name__


def sources() -> Answers:
    offer = (
        "lno1qgsqvgnwgcg35z6ee2h3yczraddm72xrfua9uve2rlrm9deu7xyfzrcgqgfcszsxvdhkven9v5fqgumgdacpvggrqryylmvj"
        "flhpy7wnyvcq0amwa3dmkdu7v5zkzuxpdc5gf6thy9us"
    )
    invoice = (
        "lni1qqs8dxkck3w0j4skjxx3q8gc2t69j953cln6eyf7q6x9kkr637n0y8szyqrzymjxzydqkkw24ufxqslttwlj3s608f0rx2sl"
        "c7etw0833zgs7zqzzwyq5pnrdanxvet9zgz8x6r0wqtzzqcqep87myj0acf8n5erxqrlwmhvtwan08n9q4shpstw9zzwjaep09gz"
        "qp3zderpzxstt8927ynqg044h0egcd8n5h3n9g0u0v4h8ncc3yg02gpp8zzcyypqamqggqfk8u56m2gq9wxa7pheqh7hd0qezdkp"
        "n82cgmzewn34yhaqa5patfzpndfznd887wwzt9vzmxdaajv8ffwxzcdqxm59ctxdnhwtn4czr3s50v6988x6ggqcdgthw6havmzh"
        "sprzezq432wahksy7tu3m0rsyq72qngkdr93m7gfy7p0zh0vc3k7s08rczwk922gmk39njxdsaqgqvqryqqqqqqqqqqqqqqqqqqq"
        "qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq5vlrc6tj9jqrsqz9e3q7vgvnwhgkzd3r85uf4q"
        "sjpy6yz8wg35tgqryqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqpgsu"
        "qqqqqqqqqqqqqqysqqqqqqqqqqqqzyqqqqqqqqqqqqqqpfqpqx5zp2xfft6h2r0q7pe4g6v58me8emetz2t3gzpwz9uw4agk4zgq"
        "4h924gpp8z9wqvpqqq9syypspjz0akfylmsj08fjxvq87ahwckamx70x2ptpwrqku2yya9mjz70sgp57sgqpuayk6z5t8u7dygcm"
        "g47auh65trceh59j5wwj74j05kgk726z9un54y3uve240ryntpm84merr2cjvgyguemhn0h6xj2wta59"
    )
    blinded = (
        "lnbcrt50n1qqqqqqppp5ugv7j7tp5cytj2s0efgdwp9dfkc2dcjzggqzq5wgpnw3m9zdsdeqdq2vdhkven9v55tsqqqqqqqqqqqq"
        "qqysqqqqqqqqqqqqzyqqqqqqqqqqqqqqqqsuv9rmx3feekjzqxr2zamk4ltxc4uqgckgs9v2nhda5p8jlywmcupq84dygxd4y2d5"
        "uleecfv4stvehhkfsa99cctp5qmwshpvekwaewwhxgqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq"
        "qqqqqqqqqqqqqqqqqqqqqqpge7835hytyq8qqytnzpucsexaw3vymzx0fcn2ppyzf5gywu3rgk3jqqqqqqqqqqqqqqqqqqqqqqqq"
        "qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq9p4yqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq"
        "qqqqqqpq9qgq7u2vswp65n9efdegr829upqhrjljjrpnw2htfnvhf8p20qfqvy4ryazfk70xd4m649n4tv8rnqs060y2xv9ddf56"
        "qnkzhyud0e66dxgqxw2txf"
    )
    lnurl = read_lnurl("lnurlp://example.com/pay?id=1").text
    for text in (offer, f"bitcoin:?lno={offer}".upper(), "Shop@example.com", lnurl, blinded):
        yield text[:12], Typed.payee(text, Network.REGTEST)
    yield "an offer's invoice", read_invoice(invoice, Network.REGTEST)


def seeds() -> Answers:
    secret = bytes(range(32))
    yield "X25519", crypto_scalarmult_base(secret)
    yield "Argon2id", argon2id.kdf(16, secret, bytes(16), opslimit=3, memlimit=2**20)
    yield "sealed", seal_with_key(secret, b"seed", context=b"errand", nonce=bytes(24))
    words = Seed(bytes(range(32))).words()
    yield "words of a seed", Seed.from_words(" ".join(words)).words()


def clusters() -> Answers:
    """Key generation, a restart, a payment and a proof; without the first node MuSig2 signs by a leaf of its tree."""
    sys.meta_path.append(OtherMachines)
    from worlds.message_proofs import prove, signatures_of
    from worlds.policed import FRIENDS, PolicedWorld
    from worlds.spends import STRANGER, payment

    sys.meta_path.remove(OtherMachines)
    for scheme in ("frost", "musig2"):
        world = PolicedWorld(FRIENDS)
        world.scheme = scheme
        wallet = world.make_wallet()
        yield f"{scheme} descriptor", branch_scripts(wallet.public.descriptor(), range(2), Network.REGTEST)
        for away in ("node2", "node0"):
            world.stop(away)
            view = world.request(wallet, payment(wallet, script=STRANGER, label=away))
            assert world.run(lambda view=view: view.final is not None, ms=600_000), view
            yield f"{scheme} without {away}", view.final
            world.restart(away)
        yield f"{scheme} proof", signatures_of(prove(world, wallet))


def resharing() -> Answers:
    old, new = first(2, 3), hosts(0, "new", 2)
    changed = old.change(2, new, [0, 2])
    yield "link", changed.link.to_bytes()
    yield "new shares sign", changed.signs_for(old.thresh_pk, [0, 1])
    proposal = old.propose(2, new)
    liar = old.read(proposal, forge(old, 2, proposal, errors={1: 1}))
    accusation = accuse(proposal, liar, new[1])
    yield "accusation", (convicts(proposal, liar, accusation), accusation)


def main() -> None:
    require_c_backend()
    check_answers()
    answers = [
        *policies(),
        *yaml_texts(),
        *addresses(),
        *forms(),
        *sources(),
        *seeds(),
        *clusters(),
        *resharing(),
    ]
    for what, answer in answers:
        print(f"{what}: {sha256(repr(answer).encode()).hexdigest()[:16]} {answer!r:.120}")
    print(f"{len(answers)} answers")


if __name__ == "__main__":
    main()
