"""What `assent doctor` checks on a node that is an oracle, or whose profile names some."""

from __future__ import annotations

from collections.abc import Iterator

from assent._device.oracles.words import age, last_answer
from assent._device.problems import Problem, ProblemCode, Reminder
from assent.events import Event, Progress
from cluster.admin.control.oracle_replies import OracleShown, OracleView, OwnOracle
from cluster.admin.control.status_replies import NodeStatus
from cluster.errors import one_line
from cluster.protocol.oracles.backends import sharing_a_backend

__all__ = ["OracleAnswered", "oracle_problems"]

_REPLACE = "replace it under `chain:` in the policy, and run `assent policy set FILE`"


class OracleAnswered(Event, frozen=True):
    """The age and height of an oracle's last answer."""

    oracle: OracleShown

    def describe(self) -> str:
        """Return the oracle's name and its last answer."""
        return one_line(f"oracle {self.oracle.name}: {last_answer(self.oracle)}")


def oracle_problems(status: NodeStatus, progress: Progress) -> list[Problem]:
    """Return the problems with oracles, and report each oracle's age. Wallets that share a finding get it once."""
    views = status.oracle_views or ()
    for oracle in {oracle.key: oracle for view in views for oracle in view.oracles}.values():
        progress(OracleAnswered(oracle))
    problems = list(_check_own(status, status.oracle)) if status.oracle else []
    for view in views:
        problems += (*_check_view(view), *_check_oracles(view), *_check_spare(view), *_check_backends(view))
    return list(dict.fromkeys(type(found)(found.code, one_line(found.text), found.do) for found in problems))


def _check_own(status: NodeStatus, oracle: OwnOracle) -> Iterator[Problem]:
    if oracle.silent:
        yield (Reminder if status.awaits_backend else Problem)(
            ProblemCode.OWN_ORACLE_SILENT,
            f"this node is an oracle, but signs nothing: {oracle.silent}",
            "check its chain backend with `assent chain test --node`; it signs again once that follows the chain",
        )
    elif oracle.attests:
        yield Reminder(
            ProblemCode.OWN_ORACLE_NOT_ATTESTING,
            f"this oracle signs coin statements, but attests no blocks: {oracle.attests}",
            "only policies with `use: filters` need that; see `assent pages run-a-node#run-an-oracle`",
        )


def _check_view(view: OracleView) -> Iterator[Problem]:
    if not view.fault:
        return
    text = f"wallet {view.wallet} has had no fresh view of the chain for {age(view.fault_ms)} ({view.fault})"
    text += f", so rules that need the chain wait: {view.why}"
    if view.is_starting:
        yield Reminder(
            ProblemCode.VIEW_NOT_FRESH, text, "this is normal after a start; check again in two minutes"
        )
    else:
        yield Problem(ProblemCode.VIEW_NOT_FRESH, text, view.do)


def _check_oracles(view: OracleView) -> Iterator[Problem]:
    for oracle in view.oracles:
        if oracle.has_conflict:
            text = f"oracle {oracle.name} has signed two attestations of one block that contradict each other"
            yield Problem(
                ProblemCode.ORACLE_CONFLICT, text, f"{_REPLACE}; `assent evidence list` has the proof"
            )
        if oracle.is_silent:
            yield _silent(oracle, view)


def _silent(oracle: OracleShown, view: OracleView) -> Problem:
    if oracle.age_ms is not None:
        return Problem(
            ProblemCode.ORACLE_SILENT,
            f"oracle {oracle.name} has been silent for {age(oracle.age_ms)}",
            "check that it runs, and that its chain backend works: an oracle is silent while its own view is not fresh",
        )
    reach = "is a node of this cluster with `oracle: true`"
    if view.use == "filters":
        reach += " or is under `oracles:` in the coordinator's config"
    return Problem(
        ProblemCode.ORACLE_UNHEARD,
        f"oracle {oracle.name} has not answered since this node started",
        f"check that it runs with a working chain backend, that its key is {oracle.key}, and that it {reach}",
    )


def _check_spare(view: OracleView) -> Iterator[Problem]:
    """Report if one more silent oracle would stop the rules that need the chain."""
    left = sum(not oracle.is_silent for oracle in view.oracles)
    if view.own_backend or left != view.need:
        return
    text = (
        f"wallet {view.wallet} has no spare oracle: if one more falls silent, rules that need the chain wait"
    )
    if left < len(view.oracles):
        yield Problem(ProblemCode.NO_SPARE_ORACLE, text, "bring the silent oracles back, or replace them")
    else:
        yield Reminder(
            ProblemCode.NO_SPARE_ORACLE, text, "name more oracles than the policy needs, such as 2 of 3"
        )


def _check_backends(view: OracleView) -> Iterator[Problem]:
    for names in sharing_a_backend((oracle.name, oracle.backends) for oracle in view.oracles):
        yield Problem(
            ProblemCode.ORACLES_SHARE_BACKEND,
            f"oracles {' and '.join(names)} use the same chain backend, so they count as one against a liar",
            "give each oracle a chain backend of its own",
        )
