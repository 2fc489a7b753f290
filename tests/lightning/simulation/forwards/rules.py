"""The rules and duties of forwarding that can be taken from the members. Where two guard the same, both go."""

from worlds.removed_rules import remove_rule

from lightning.htlc_deadlines import live_htlcs
from lightning.htlc_duties import Knowledge
from policy.judging.lightning import channel_tags

_LOG, _SIGNER = "lightning.log.forwarding", "cluster.features.channels.signer"
_PREIMAGES, _MAY_STATE = (
    f"{_SIGNER}.chain.known_preimages.KnownPreimages",
    f"{_SIGNER}.chain.outlook.may_state",
)


def _setting(targets):
    def remove(patch):
        for target, weakened in targets.items():
            patch.setattr(target, weakened)

    return remove


def _skipping(*targets):
    return _setting(dict.fromkeys(targets, lambda *_: ()))


def _any_incoming(channel, ids):
    return [htlc for htlc in live_htlcs(channel) if not htlc.is_ours and htlc.id in ids]


def _only_added(state):
    return [held.forward for held in state.forwards if held.parts]


def _only_accepted(state):
    return [part for each in state.accepted for part in each.parts]


RULES = {
    "forward-verdicts": _skipping(f"{_LOG}.check_verdicts"),
    "forward-height": _skipping(f"{_LOG}.check_height"),
    "forward-balanced": _skipping(f"{_LOG}.check_balanced"),
    "forward-as-judged": _skipping(f"{_LOG}.check_same"),
    "forward-delta": _skipping(f"{_LOG}.check_delta"),
    "forward-delta-for-eight": _setting(
        {f"{_LOG}.DELTA_BLOCKS": 60, "tests.lightning.simulation.forwards.moves.DELTA_BLOCKS": 60}
    ),
    "forward-irrevocable": _setting({"lightning.log.receiving.acceptable": _any_incoming}),
    "forward-one-use": _skipping("lightning.log.receiving.check_unused"),
    "forward-one-add": _setting({f"{_LOG}.waiting": lambda state, key: state.forwarding(key)}),
    "forward-not-failed": _skipping("lightning.log.receiving.check_forwarded_removal"),
    "forward-failure-waits": _skipping("lightning.log.failing.needs_fact"),
    "forward-failure-fact": _setting(
        {"lightning.htlc_deadlines.is_held_by_peer": lambda *_: False, _MAY_STATE: lambda *_: True}
    ),
    "forward-gone-6-deep": _setting({"lightning.htlc_deadlines.SETTLED_DEPTH": 5}),
    "forward-unspent": _skipping(f"{_SIGNER}.paying.forwards.Forwards._check_channel"),
    "forward-in-time": _skipping(
        f"{_SIGNER}.paying.forwards.check_expiries", f"{_SIGNER}.paying.forwards.Forwards._check_channel"
    ),
    "forward-coins": _skipping(f"{_SIGNER}.funding_gate.FundingGate.shortage_for_forwards"),
    "forward-witnesses": lambda patch: remove_rule(patch, channel_tags.ROUTING_WITNESSES),
    "forward-exit-downstream": _setting(
        {
            "lightning.forward_duties.FORWARD_GRACE_BLOCKS": 10_000,
            "lightning.htlc_deadlines.GRACE_BLOCKS": 10_000,
        }
    ),
    "forward-exit-unadded": _setting({"lightning.forward_duties.undecided": _only_added}),
    "forward-exit-upstream": _setting({"lightning.htlc_deadlines.incoming_parts": _only_accepted}),
    "forward-timeout-first": _setting({"lightning.htlc_duties.for_forwards": lambda duty, _: duty}),
    "forward-channel-kept": _setting({"lightning.htlc_duties.Knowledge.may_be_owed": Knowledge.is_owed}),
    "forward-preimage-stored": _skipping(f"{_SIGNER}.chain.claiming.Claiming.keep_preimages"),
    "forward-preimage-of-rival": _skipping(f"{_PREIMAGES}.in_opened", f"{_PREIMAGES}.displaced"),
    "forward-policy": _skipping(f"{_SIGNER}.paying.forwards.forward_violations"),
    "forward-freeze": _skipping(f"{_SIGNER}.paying.forwards.stop_violations"),
}
