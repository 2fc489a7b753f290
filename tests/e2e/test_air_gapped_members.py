"""An air-gapped signer answers a change of members and suspends a member, at real terminals."""

from contextlib import ExitStack

from e2e.test_newcomers import Office
from e2e.test_people_processes import POLICY
from e2e.warm import WarmCluster

from assent.demo.local_cluster import COORDINATOR

NODES = dict.fromkeys(("home", "spare"), POLICY + "change: {cooldown: 1s, or_after: 1s}\n")
PEOPLE = dict.fromkeys(("ann", "ben", "eve"), ("treasurer",))


def test_one_round_trip_removes_a_treasurer(tmp_path):
    with (
        WarmCluster(tmp_path / "c", NODES, kdf_memory_mib=19, people=PEOPLE) as cluster,
        ExitStack() as stack,
    ):
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        cluster.run("spare", "stop").need()
        office, there, back = Office(cluster, stack), str(tmp_path / "there"), str(tmp_path / "back")
        cluster.run("home", "member", "remove", "eve", "--yes", passphrase=True)
        office.until(lambda: any(c.signed for c in office.shown().changes) and office.shown().delivered)
        exported = cluster.run("home", "offline", "export", "--to", "spare", "--out", there).need()
        assert exported["member_changes"] == ["remove eve"]
        at = office.unlocks("spare", office.types("spare", "offline", "sign", there, "--out", back))
        at.see("its age, as home reports")
        at.answer("Do you approve.*: ", "yes")
        assert at.end() == 0, at.screen
        cluster.run("home", "offline", "import", back).need()
        office.until(lambda: office.shown().epoch == 2 and office.shown().final)

        wrong = cluster.run("spare", "offline", "suspend", "ann", "nobody", passphrase=True)
        assert wrong.facts["error"]["code"] == "unknown-member"
        cluster.run("spare", "offline", "suspend", "ben", passphrase=True).need()
        assert cluster.run("spare", "offline", "members", passphrase=True).need()["suspended"] == ["ben"]
