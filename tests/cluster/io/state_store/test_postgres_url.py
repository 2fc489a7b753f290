"""PostgreSQL's URL in config.yaml and on the command line, and what happens without psycopg or libpq."""

from __future__ import annotations

import subprocess
import sys
import traceback

import pytest

from assent._device.recover.from_store import store_location
from cluster.errors import ConfigError, UsageError
from cluster.io.state_store.config import PostgresLocation, write_store_location
from cluster.io.state_store.postgres_errors import StatementFailed, connect_error
from cluster.process.settings.config import parse_config
from cluster.process.state_mirror import where_of

NODE = "version: 1\nrole: node\nname: home\nnetwork: regtest\n"
SECRET = "hunter2"


def test_a_url_with_several_hosts_survives_config_yaml() -> None:
    where = "postgresql://a%40b@db1.example,[::1]:5433/assent"
    location = store_location(f"{where}?passfile=/a%20b/p&target_session_attrs=read-write", "id", None, None)
    text = NODE + "\n".join(write_store_location(location))
    assert parse_config(text, "config.yaml").state_store == location
    assert where_of(location) == where
    assert location.parsed().settings == {
        "user": "a@b",
        "host": "db1.example,::1",
        "port": "5432,5433",
        "dbname": "assent",
        "passfile": "/a b/p",
        "target_session_attrs": "read-write",
    }


@pytest.mark.parametrize(
    "pattern",
    [
        "postgresql://u:{}@h/d",
        "postgresql://u:12/{}@h/d",
        "postgresql://u:a?{}#@h/d",
        "postgresql://u@x:{}@h/d",
        "postgresql://u%40x:{}@h/d",
        "postgresql://u%3A{}@h/d",
        "postgresql://u:{}/d",
        "postgresql://u@h/d?password={}",
        "postgresql://u@h/d&password={}",
        "postgresql://u@h/d?%70assword={}",
        "postgresql://u@h/d?sslpassword={}",
        "postgresql://u@h/d?oauth_client_secret={}",
        "postgresql://u@h/d?passfile={}",
        "postgresql://u@h/d?{}",
        "postgresql:/u:{}@h/d",
        "postgress://u:{}@h/d",
        "host=h user=u password = {}",
    ],
)
def test_a_password_is_refused_and_not_repeated(pattern: str) -> None:
    url = pattern.format(SECRET)
    with pytest.raises(UsageError) as refusal:
        store_location(url, "", None, None)
    errors = [refusal.value]
    for section in ('{kind: postgres, url: "URL"}', "{kind: postgres, url: URL}", '{url: "URL"}', "URL"):
        with pytest.raises(ConfigError) as refusal:
            parse_config(f"{NODE}state_store: {section.replace('URL', url)}", "config.yaml")
        errors.append(refusal.value)
    for error in errors:
        assert SECRET not in "".join(traceback.format_exception(error))


@pytest.mark.parametrize(
    "rest",
    ["h/d", "u@/d", "u@h", "u@h,/d", "u@h:0/d", "u@h/d%00", "u@h/d?connect_timeout=0", "u@h/d?sslmode=yes"],
)
def test_an_incomplete_or_invalid_url_is_refused(rest: str) -> None:
    with pytest.raises(ValueError):
        PostgresLocation(f"postgresql://{rest}")


def test_a_server_cannot_put_the_password_into_an_error() -> None:
    for text in (SECRET, f'database "{SECRET}" does not exist'):
        assert SECRET not in str(connect_error("there", text))
    assert StatementFailed(SECRET.encode()).sqlstate == ""


OPENS = """
import sys
from cluster.errors import ConfigError
from cluster.process.state_mirror import PostgresLocation, open_postgres
location = PostgresLocation("postgresql://u@h/d")
assert "psycopg" not in sys.modules
{}
try:
    open_postgres(location, "id")
except ConfigError as error:
    print(error.code, error)
"""


@pytest.mark.parametrize(
    ("removal", "advice"),
    [
        ("sys.modules['psycopg'] = None", "extra `postgres`"),
        (
            "import ctypes.util, os; ctypes.util.find_library = lambda _: None; os.environ['PATH'] = ''",
            "libpq5",
        ),
    ],
    ids=["psycopg", "libpq"],
)
def test_a_missing_library_is_named(removal: str, advice: str) -> None:
    [line] = subprocess.check_output([sys.executable, "-c", OPENS.format(removal)], text=True).splitlines()
    assert line.startswith("missing-extra")
    assert advice in line
