"""Makes the OpenAPI 3.1 document from the table of routes and the structs that the routes decode and encode."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

import msgspec

from assent.http.bodies import ChannelId, ErrorReply, Nothing, PaymentHash, PaymentId
from assent.http.descriptions import ERRORS, EXAMPLES, INTRODUCTION, PUBLIC_NAMES, SCHEMAS
from assent.http.routes import JSON, ROUTES, Route
from cluster.protocol.requests.service import payment_results, wallet_results

__all__ = ["openapi_document"]

_Json = dict[str, Any]

_API_VERSION = "1"
_PREFIX = "#/components/schemas/"
_ERROR = {"$ref": _PREFIX + "Error"}

_BOUNDS = frozenset({"minimum", "maximum", "maxLength", "maxItems", "pattern"})
_RESULTS = frozenset({"BalanceReply", *dir(payment_results), *dir(wallet_results)})
"""The schemas whose bounds are for other devices, and no promise to programs."""

_PATH_PARAMETERS = {
    "name": ("The wallet's name.", {"type": "string", "minLength": 1}),
    "id": ("The whole id of a payment or a batch.", msgspec.json.schema(PaymentId)),
    "channel": ("The whole id of a channel.", msgspec.json.schema(ChannelId)),
    "hash": ("The payment hash of an invoice.", msgspec.json.schema(PaymentHash)),
}
_HEADERS = {
    401: {"WWW-Authenticate": {"description": "Asks for a bearer token.", "schema": {"type": "string"}}},
    429: {"Retry-After": {"description": "Seconds to wait.", "schema": {"type": "integer"}}},
    503: {"Retry-After": {"description": "Seconds to wait.", "schema": {"type": "integer"}}},
}


def openapi_document() -> _Json:
    """Return the document. This needs neither the extra `http` nor a data directory."""
    kinds = [kind for route in ROUTES for kind in (route.reply, route.body, route.query) if kind is not None]
    _, generated = msgspec.json.schema_components([*kinds, ErrorReply], ref_template=_PREFIX + "{name}")
    schemas = {
        _public(name): _described(name, _renamed(schema, _BOUNDS if name in _RESULTS else ()))
        for name, schema in generated.items()
    }
    paths: _Json = {}
    for route in ROUTES:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route, schemas)
    queries = {_public(route.query.__name__) for route in ROUTES}
    return {
        "openapi": "3.1.0",
        "info": {"title": "Assent", "version": _API_VERSION, "description": INTRODUCTION},
        "paths": paths,
        "components": {
            "schemas": {name: schemas[name] for name in sorted(schemas.keys() - queries)},
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer", "description": "From `assent token create`."}
            },
        },
    }


def _public(name: str) -> str:
    return PUBLIC_NAMES.get(name, name)


def _renamed(value: Any, left_out: Collection[str]) -> Any:
    """Return a copy of a schema whose references use the public names, without the keywords `left_out`."""
    if isinstance(value, dict):
        if isinstance(reference := value.get("$ref"), str):
            return {**value, "$ref": _PREFIX + _public(reference.removeprefix(_PREFIX))}
        return {key: _renamed(inner, left_out) for key, inner in value.items() if key not in left_out}
    return [_renamed(inner, left_out) for inner in value] if isinstance(value, list | tuple) else value


def _described(name: str, schema: _Json) -> _Json:
    """Replace the docstring, which is for this code's readers, by the texts for the API's users."""
    texts = SCHEMAS.get(name, {})
    for field, inner in schema.get("properties", {}).items():
        inner["description"] = texts.get(field, "")
    examples = {"examples": [EXAMPLES[name]]} if name in EXAMPLES else {}
    return {**schema, "title": _public(name), "description": texts.get("", ""), **examples}


def _reference(kind: type) -> _Json:
    return {"$ref": _PREFIX + _public(kind.__name__)}


def _operation(route: Route, schemas: _Json) -> _Json:
    needs = "" if route.scope is None else f" Needs the scope `{route.scope}`."
    operation = {
        "operationId": route.name,
        "summary": route.summary,
        "description": route.description + needs,
        "security": [{"token": [route.scope.value] if route.scope else []}] if route.needs_token else [],
        "parameters": _parameters(route, schemas[_public(route.query.__name__)]),
        "responses": _responses(route),
    }
    if route.body is Nothing:
        return operation
    is_required = bool(schemas[_public(route.body.__name__)]["required"])
    content = {JSON: {"schema": _reference(route.body)}}
    return {**operation, "requestBody": {"required": is_required, "content": content}}


def _parameters(route: Route, query: _Json) -> list[_Json]:
    parameters = [
        {"name": name, "in": "path", "required": True, "description": text, "schema": schema}
        for name, (text, schema) in _PATH_PARAMETERS.items()
        if f"{{{name}}}" in route.path
    ]
    for name, field in query["properties"].items():
        # A query has no null: the parameter is left out instead.
        schema = next((one for one in field.get("anyOf", ()) if one != {"type": "null"}), field)
        plain = {key: value for key, value in schema.items() if key != "description"}
        parameters.append({"name": name, "in": "query", "description": field["description"], "schema": plain})
    return parameters


def _responses(route: Route) -> _Json:
    errors = {400, 413, 429, 431, 500, 503, *route.errors}
    errors |= {401} if route.needs_token else set()
    errors |= {403} if route.scope is not None else set()
    errors |= {404} if "{" in route.path else set()
    errors |= {408} if route.method == "POST" else set()
    responses = {status: _response(status, ERRORS[status], JSON, _ERROR) for status in errors}
    plain = {"type": "object" if route.media_type == JSON else "string"}
    for status, text in route.statuses.items():
        schema: _Json = plain if route.reply is None else _reference(route.reply)
        schema = {"anyOf": [schema, _ERROR]} if status in errors else schema
        responses[status] = _response(status, text, route.media_type.partition(";")[0], schema)
    return {str(status): responses[status] for status in sorted(responses)}


def _response(status: int, text: str, media_type: str, schema: _Json) -> _Json:
    headers = {"headers": _HEADERS[status]} if status in _HEADERS else {}
    return {"description": text, **headers, "content": {media_type: {"schema": schema}}}
