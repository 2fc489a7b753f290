"""The checks of `assent doctor` on whether a client survives the loss of its machine."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from assent._client.datadir.store_use import former_stores_file, unsettled_file
from assent._client.settings.service_config import read_service_config
from assent._client.tokens.tokens import has_expired, read_tokens
from assent._device.monitoring.client_store import ClientStore
from assent._device.monitoring.readings import client_store_of
from assent._device.problems import Problem, ProblemCode, Reminder
from assent._device.settings.service_settings import settings_fault
from assent.events import Event, Progress
from cluster.errors import ClusterError
from cluster.io.presence import exists
from cluster.io.storage.datadir import NEXT_KEY, DataDir
from cluster.process.party import Party, opened

__all__ = ["api_reminder", "client_store_problems"]


class StoreChecked(Event, frozen=True):
    """The state of a client's store, which has no problem."""

    store: ClientStore

    def describe(self) -> str:
        """Return who writes, and whether the store is up to date."""
        return self.store.describe()


def client_store_problems(client: DataDir, progress: Progress) -> Iterator[Problem]:
    """Yield the findings about the client in `client`, if there is one."""
    if not exists(client.config_file):
        return
    if exists(unsettled_file(client)):
        yield from _check_unsettled(client)
    if (store := client_store_of(client)) is not None:
        yield from _check_store(client, store, progress)
    if exists(former_stores_file(client)):
        yield Reminder(
            ProblemCode.FORMER_STORE_OPEN,
            "a state store does not know that this client has left it, so a standby could take over its old log "
            "and pay keys again",
            "let the wallet service reach that store; if it is gone for good, run `assent store forget`",
        )
    if store is None or store.role == "writer":
        with suppress(ClusterError):  # reminders must not change the exit code
            yield from _reminders(client, has_store=store is not None)


def _check_unsettled(client: DataDir) -> Iterator[Problem]:
    from assent._client.stored_log.unsettled import unsettled_lines

    if unsettled_lines(client):
        text = "the store's log lacks something that this computer did, such as a stop or a revocation"
        fix = "list it with `assent store unsettled`, see that the writer has it, and then give --clear"
        yield Problem(ProblemCode.STORE_UNSETTLED, text, fix)


def _check_store(client: DataDir, store: ClientStore, progress: Progress) -> Iterator[Problem]:
    if store.is_replaced:
        fix = "stop it, move the client's folder away, and use `assent client standby` again"
        if exists(client.beside(NEXT_KEY).seed_file):
            fix = (
                "keep the client's folder, which has a new key, and see `assent member list`; "
                f"only if the key was changed on another computer, {fix}"
            )
        yield Problem(ProblemCode.STANDBY_OUTDATED, "this computer has a former key of the client", fix)
    elif store.is_failing:
        fix = "repair the store, and test it with `assent store check`; the wallet service keeps trying"
        yield Problem(ProblemCode.STORE_FAILING, store.describe(), fix)
    elif store.is_writer_silent:
        fix = "start the writer's wallet service, or run `assent client take-over` here"
        yield Problem(ProblemCode.WRITER_SILENT, store.describe(), fix)
    elif store.role == "behind" or (store.lag_records and not store.is_confirmed):
        fix = "let the wallet service catch up; `assent run` starts it"
        yield Reminder(ProblemCode.STORE_NOT_CURRENT, store.describe(), fix)
    else:
        progress(StoreChecked(store))


def api_reminder(party: Party) -> Reminder | None:
    """Return a reminder if programs have tokens but nothing listens, since a store does not hold the listeners."""
    if settings_fault(party.datadir) or not _has_tokens(party):
        return None
    config = read_service_config(party.datadir)
    if config.http is not None or config.public is not None:
        return None
    return Reminder(
        ProblemCode.HTTP_OFF,
        "this client has tokens, but its HTTP API is off on this computer",
        "turn it on with `assent service configure --http PORT`",
    )


def _has_tokens(party: Party) -> bool:
    return any(token.revoked_ms is None and not has_expired(token.record) for token in read_tokens(party))


def _reminders(client: DataDir, *, has_store: bool) -> Iterator[Problem]:
    with opened(client, "client") as party:
        if party.is_viewer or party.roster is None:
            return
        others = [entry.name for entry in party.roster.clients if entry.identity != party.part.identity]
        has_tokens = _has_tokens(party)
        api = api_reminder(party) if has_store else None
    if api is not None:
        yield api
    if has_tokens and not has_store:
        yield Reminder(
            ProblemCode.NO_CLIENT_STORE,
            "this client has tokens but no state store, so its tokens, idempotency keys and open payments "
            "would be lost with this machine",
            "run `assent store use WHERE`, and prepare another computer with `assent client standby`",
        )
    if has_store and others:
        yield Reminder(
            ProblemCode.FURTHER_CLIENTS,
            f"the clients with keys of their own ({', '.join(others)}) are outside the store's promises: "
            "if one is used, it can pay a key again that this client has paid",
            "pay through this client only; to survive its loss, use `assent client standby`",
        )
