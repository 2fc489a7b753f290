# tier: all
"""The OpenAPI document describes everything, and Schemathesis finds no reply outside it.

`ASSENT_API_EXAMPLES` sets the number of generated requests for each route.
"""

from __future__ import annotations

import json
import os
import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import count

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from worlds.homely import Home
from worlds.http_api import ApiClient, PaperApi
from worlds.paper_service import ServedPocket

from assent._device.monitoring import Health
from assent.http.openapi import openapi_document
from assent.http.routes import ROUTES

EXAMPLES = int(os.environ.get("ASSENT_API_EXAMPLES", "4"))


def test_every_schema_and_field_is_described_without_python_names() -> None:
    document = openapi_document()
    schemas = document["components"]["schemas"]
    parameters = [p for path in document["paths"].values() for op in path.values() for p in op["parameters"]]
    fields = {f"{name}.{key}": f for name, s in schemas.items() for key, f in s.get("properties", {}).items()}
    described = schemas | fields | {parameter["name"]: parameter for parameter in parameters}
    assert [name for name, part in described.items() if not part["description"]] == []
    assert all(re.fullmatch("[A-Za-z]+", name) for name in schemas)
    text = json.dumps(document)
    assert re.findall(r"\bNone\b|Attributes:|\w+Info\b|Struct|_client", text) == []
    assert set(re.findall(r"#/components/schemas/([^\"]+)", text)) == schemas.keys()


def test_health_needs_no_token_and_the_metrics_do(api: PaperApi, client: ApiClient) -> None:
    stranger = ApiClient(api.port)
    health = stranger.get("/healthz")  # nothing serves the control socket here
    assert (health.status, health["ok"], [reason["code"] for reason in health["reasons"]]) == (
        503,
        False,
        ["not-running"],
    )
    assert client.wallet.encode() not in health.body
    assert re.search(rb"^assent_up\{.*\} 0", client.get("/metrics").body, re.MULTILINE)
    assert json.loads(stranger.get("/openapi.json").body) == json.loads(json.dumps(openapi_document()))


@pytest.fixture
def pocket(
    home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[ServedPocket]:
    monkeypatch.setattr("assent.http.app._ANONYMOUS_PER_SECOND", 10**6)  # the clock is simulated
    pocket = ServedPocket(home, monkeypatch, capsys)
    pocket.earn(*[100_000_000] * 4)
    pocket("balance")
    with pocket.serving():
        yield pocket


@pytest.mark.patient
def test_schemathesis_finds_no_server_error_and_no_reply_outside_the_schema(
    pocket: ServedPocket, client: ApiClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    import schemathesis
    from schemathesis import GenerationMode
    from schemathesis.checks import not_a_server_error
    from schemathesis.specs.openapi import checks

    monkeypatch.setattr("assent.http.handlers.health", lambda *_, **__: Health(True, ()))
    ids = [client.pay(f"fuzzed {n}")["payment"]["id"] for n in range(2)]
    assert pocket.serve(60, lambda: {client.payment(one)["status"] for one in ids} == {"broadcast"})
    ids.append(client.pay("fuzzed queued")["payment"]["id"])

    document, numbers, statuses, invalid = openapi_document(), count(), defaultdict(set), []
    schema = schemathesis.openapi.from_dict(json.loads(json.dumps(document)))
    schema.validate()
    conformance = [
        not_a_server_error,
        checks.status_code_conformance,
        checks.content_type_conformance,
        checks.response_headers_conformance,
        checks.response_schema_conformance,
    ]

    def check(route, case) -> None:
        # An invalid path or header does not count, because this test corrects those.
        parts = case.meta.components.items() if case.meta else ()
        is_invalid = any(place in ("body", "query") and part.mode.is_negative for place, part in parts)
        response = case.call_and_validate(
            base_url=f"http://127.0.0.1:{client.port}",
            headers={"Authorization": f"Bearer {client.token}"},
            checks=[*conformance, *[checks.negative_data_rejection] * is_invalid],
        )
        statuses[route.name].add(response.status_code)
        invalid.append(is_invalid)

    def aimed(route, case):
        """Make most generated requests get past the wallet's name, the payment's id and the addresses."""
        number = next(numbers)
        if number % 8 and "{name}" in route.path:
            case.path_parameters["name"] = client.wallet
        if number % 4 and "{id}" in route.path:
            case.path_parameters["id"] = ids[number % 3]
        outputs = case.body.get("outputs") if isinstance(case.body, dict) else None
        for output in outputs if isinstance(outputs, list) and number % 4 else ():
            if (
                isinstance(output, dict)
                and 0 < len(str(output.get("address"))) < 4096
                and type(output.get("address")) is str
            ):
                output["address"] = example("PreviewRequest")["outputs"][0]["address"]
        if isinstance(case.query, dict) and re.fullmatch("[1-5]?[0-9]|60", str(case.query.get("wait"))):
            case.query["wait"] = 0
        return case

    def example(name: str) -> dict:
        return document["components"]["schemas"][name]["examples"][0]

    for route in ROUTES:
        operation = schema[route.path][route.method]
        path = {
            name: value
            for name, value in (("name", client.wallet), ("id", ids[0]))
            if f"{{{name}}}" in route.path
        }
        path |= {"channel": "0" * 64} if "{channel}" in route.path else {}
        path |= {"hash": "0" * 64} if "{hash}" in route.path else {}
        body = (
            {"body": example(route.body.__name__), "media_type": "application/json"}
            if route.body.__struct_fields__
            else {}
        )
        check(route, operation.Case(path_parameters=path, **body))
        needs_channels = route.name.endswith(("_channel", "_invoice", "_loop_out", "_hint"))
        assert max(statuses[route.name]) < 300 or needs_channels, route.name  # this wallet has none
        if (
            route.method == "GET"
            and not {"id", "channel", "hash"} & set(path)
            and not route.query.__struct_fields__
        ):
            continue

        @settings(
            max_examples=EXAMPLES,
            derandomize=True,
            database=None,
            phases=[Phase.generate],
            suppress_health_check=list(HealthCheck),
        )
        @given(
            st.just(route),
            st.one_of([operation.as_strategy(generation_mode=mode) for mode in GenerationMode]),
        )
        def fuzz(route, case) -> None:
            check(route, aimed(route, case))

        fuzz()
    assert any(invalid)
    with pocket.capsys.disabled():
        if "ASSENT_API_EXAMPLES" in os.environ:
            print(
                f"{len(invalid)} requests, {sum(invalid)} invalid:",
                {name: sorted(seen) for name, seen in statuses.items()},
            )
