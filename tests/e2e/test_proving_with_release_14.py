"""A proof names the machines that are too old for it, and is signed as soon as a quorum is new enough."""

from __future__ import annotations

from e2e.owners import Owners
from worlds.provers import needs_btcd, provers
from worlds.releases import MixedCluster, any_popen, needs_release

from assent.demo.local_cluster import CLIENT, COORDINATOR

pytestmark = [needs_btcd, needs_release(14)]


class MixedOwners(MixedCluster):
    say_yes = Owners.say_yes


def test_a_proof_during_an_upgrade(tmp_path):
    with provers(tmp_path, MixedOwners, first=14, popen=any_popen) as firm:
        firm.cluster.upgrade(CLIENT)
        words = (firm.client("receive").facts["address"], "--message", "5f1c")
        assert firm.error("prove", *words, code=7)["code"] == "coordinator-too-old"
        firm.cluster.upgrade(COORDINATOR, "a")
        error = firm.error("prove", *words, code=7)
        assert error["code"] == "node-too-old"
        assert "upgrade b, c " in error["text"]
        firm.cluster.upgrade("b")
        assert "too old to sign proofs: c" in firm.prove(*words).talk
