"""A looser policy that waited in a release without the board has ended as `upgraded`, since a veto may be lost."""

from stored.differences import differences

from cluster.admin.control.news_requests import GetNews

FIRST_WITH_BOARD = 16

TERMS = ("id", "kind", "node", "own", "wallet", "version", "digest", "base_digest", "direction", "changes")


def as_ended(change):
    """Return what a node lists today for a peer's change that it had stored as pending."""
    return {name: change[name] for name in TERMS} | {"state": "upgraded", "can": []}


def assert_owner_is_told(cluster, change):
    """Check the list and the notifications of the node that proposed a change."""
    node = change["node"]
    listed = cluster.told(node, "policy", "changes")
    [ended] = listed["upgraded"]
    assert listed["changes"] == []
    assert differences({name: change[name] for name in ("id", "node", "own", "wallet")}, ended) == []
    assert ended["state"] == "upgraded"
    assert ended["lines"][0].endswith("it was proposed before the upgrade; propose it again")
    assert [line.partition(":")[0] for line in ended["lines"][1:]] == [
        difference["direction"] for difference in change["changes"]
    ]
    news = cluster.ask(node, GetNews(0, "").to_json())["items"]
    last = [item for item in news if item["id"] == change["id"]][-1]
    assert last["state"] == "dropped" and "must propose it again" in last["missed_text"]
