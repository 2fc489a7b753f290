"""Resharing keeps every secret in a C buffer, and wipes it on every way out."""

import sys
from contextlib import suppress
from itertools import count

import pytest
from signers.reshare_runs import first, forge, hosts, times_g

from curve import N, Scalar, SecretBytes, SecretScalar
from curve.context import ffi
from frost.reshare import accuse, certify, recover_share

OLD = first(2, 3)
NEW = hosts(2, "x", "y")
PROPOSAL = OLD.propose(3, NEW)
CHOSEN = OLD.contributions(PROPOSAL, [0, 2])
LIAR = OLD.read(PROPOSAL, forge(OLD, 2, PROPOSAL, errors={1: 1}))
LINK = OLD.finish(PROPOSAL, CHOSEN, NEW).link
LASTING = [OLD.shares[0].secshare, OLD.hosts[0], NEW[1]]
ACCUSATION = accuse(PROPOSAL, LIAR, NEW[1])
PUBLISHED = CHOSEN[0].raw + ACCUSATION


def recover():
    share = recover_share(OLD.thresh_pk, LINK, NEW[1])
    share.secshare.wipe()
    return share


STEPS = {
    "deal": lambda: OLD.deal(0, PROPOSAL),
    "certify": lambda: certify(OLD.epoch, PROPOSAL, CHOSEN, NEW[1]),
    "certify a bad share": lambda: certify(OLD.epoch, PROPOSAL, [CHOSEN[0], LIAR], NEW[1]),
    "recover": recover,
    "recover for another key": lambda: recover_share(times_g(5), LINK, NEW[1]),
    "accuse": lambda: accuse(PROPOSAL, LIAR, NEW[1]),
}
each_step = pytest.mark.parametrize("step", STEPS.values(), ids=STEPS)


class Interrupted(BaseException):
    pass


@pytest.fixture
def made(monkeypatch):
    """Every secret that is made. The list keeps them alive, so that garbage collection wipes none."""
    secrets = []
    for kind in (SecretScalar, SecretBytes):

        def remember(self, data, init=kind.__init__):
            init(self, data)
            secrets.append(self)

        monkeypatch.setattr(kind, "__init__", remember)
    return secrets


def unwiped(secrets):
    return [secret for secret in secrets if secret._buffer is not None]


@each_step
def test_every_intermediate_secret_is_wiped_and_no_argument(step, made):
    with suppress(ValueError):
        step()
    assert len(made) >= 3
    assert unwiped(made) == []
    assert len(unwiped(LASTING)) == len(LASTING)


@each_step
def test_an_exception_at_any_operation_leaves_no_secret_for_its_traceback(step, made, monkeypatch):
    left = 0

    def interruptible(real):
        def operation(*args):
            nonlocal left
            left -= 1
            if left == 0:
                raise Interrupted
            return real(*args)

        return operation

    for name in ("add", "mul", "ecdh", "public_ecdh", "point", "expose", "derive", "weighted_sum"):
        monkeypatch.setattr(SecretScalar, name, interruptible(getattr(SecretScalar, name)))
    for nth in count(1):
        left = nth
        with suppress(Interrupted, ValueError):
            step()
        assert unwiped(made) == [], f"at operation {nth}"
        if left > 0:
            break
    assert nth > 5


def secrets_of(step, monkeypatch):
    """Return the bytes of every secret that `step` uses, except those that the protocol publishes."""
    values = [secret.expose() for secret in LASTING]
    with monkeypatch.context() as patch, suppress(ValueError):
        for kind in (SecretScalar, SecretBytes):

            def record(self, wipe=kind.wipe):
                if self._buffer is not None:
                    values.append(ffi.buffer(self._buffer)[:])
                wipe(self)

            patch.setattr(kind, "wipe", record)
        step()
    return [value for value in values if value not in PUBLISHED]


def visible_in(step):
    """Return, as text, every local variable and result of every Python call in `step`, and its outcome."""
    seen = set()

    def note(value):
        if isinstance(value, list | tuple):
            for item in value:
                note(item)
        elif isinstance(value, bytes | bytearray):
            seen.add(value.hex())
        elif isinstance(value, Scalar):
            seen.add(f"{getattr(value, '_value', 0):064x}")
        elif isinstance(value, int):
            seen.add(f"{value % N:064x}")
        elif isinstance(value, str):
            seen.add(value)

    def watch(frame, _event, result):
        note([result, *frame.f_locals.values()])

    sys.setprofile(watch)
    try:
        outcome = step()
    except ValueError as error:
        outcome = (error, vars(error))
    finally:
        sys.setprofile(None)
    return " ".join((*seen, repr(outcome)))


def leaks(step, monkeypatch):
    secrets, text = secrets_of(step, monkeypatch), visible_in(step)
    return [
        secret
        for secret in secrets
        if any(form in text for form in (secret.hex(), str(int.from_bytes(secret)), repr(secret)[2:-1]))
    ]


@each_step
def test_no_secret_becomes_an_int_bytes_or_text(step, monkeypatch):
    assert len(secrets_of(step, monkeypatch)) > len(LASTING)
    assert leaks(step, monkeypatch) == []


def test_the_search_finds_a_secret_that_does(monkeypatch):
    def careless():
        secret = NEW[1].add(Scalar(1))
        secret.expose()
        secret.wipe()

    assert len(leaks(careless, monkeypatch)) == 1
