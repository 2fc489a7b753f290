"""`assent service openapi`: print the description of the HTTP API."""

from __future__ import annotations

import json

import click

from assent.cli.call import Call, common

__all__ = ["openapi"]


@click.command()
@common
def openapi(call: Call) -> None:
    """Print the OpenAPI 3.1 document of the wallet service's HTTP API.

    This needs neither a data directory nor the extra `http`. `assent pages api` shows how to use the API.

    \b
    Examples:
      assent service openapi > assent.openapi.json
    """
    from assent.http.openapi import openapi_document

    document = openapi_document()
    call.output.give(document, json.dumps(document, indent=2))
