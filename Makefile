# `make demo` and `make test` need nothing but Python 3.14 or 3.13 (or uv), make and git.
.DEFAULT_GOAL := help
.PHONY: help demo test collect test-fast test-3.13 releases guards coverage sample test-chain test-pyodide test-pyodide-fast peers peers-ci browser check vectors conformance simulate simulate-channels bench lock docs site env env-lean install phone wheel shell android android-check clean distclean

# The environment is rebuilt when a lock changes, or the part of pyproject.toml above the tools' settings.
ENV_ID := $(shell { cat requirements*.lock; sed '/^\# ---- from here on/,$$d' pyproject.toml; } | cksum | tr ' ' '-')
LEAN   := .venv/lean-$(ENV_ID)
READY  := .venv/ready-$(ENV_ID)
PY     := .venv/bin/python
# Tests start thousands of processes; without byte code each would compile the whole program.
unexport PYTHONDONTWRITEBYTECODE
# The official vectors are not ours to commit (tests/INPUTS.md). A clone without them runs its own, and says so.
ifneq ($(wildcard ../shared/vectors/official),)
VECTORS ?= ../shared/vectors
else ifneq ($(wildcard build/vectors/official),)
VECTORS ?= build/vectors
OWN_VECTORS := $(patsubst tests/%,build/%,$(wildcard tests/vectors/*))
else ifndef VECTORS
VECTORS := tests/vectors
NO_OFFICIAL := --no-official
endif
SEEDS ?= 1-100
PROCESSES ?= 2
PYTEST_ARGS ?=
TIER ?= quick
# Only the command line sets these, never a variable of the environment.
KEY :=
CERT :=
APK :=
HASH :=
SERVER :=
TEST_OPTIONS = $(if $(WORKERS),-n $(WORKERS)) $(if $(PART),--part $(PART)) $(if $(NO_QUICK),--no-quick) $(PYTEST_ARGS)

help:
	@echo "make install      install or upgrade Assent for this user; INTO=DIR, CAMERA=1, WHEEL=FILE (docs/start/install.md)"
	@echo "make demo         three nodes, one coordinator and a regtest chain on this machine: keygen, spend, refusal"
	@echo "make test         the quick tests of every package; TIER=ci, all or soak runs more (CONTRIBUTING.md)"
	@echo "make test-3.13    the vectors and the quick tests on Python 3.13, in an environment of their own"
	@echo "make guards       switch off each of the signer's refusals, and check that a test fails; ONLY=PATH for some"
	@echo "make releases     install the last release, which TIER=soak upgrades from"
	@echo "make coverage     the whole test suite with coverage, as a table and in build/coverage/index.html"
	@echo "make test-chain   wallet tests on a real Bitcoin node, which is built with Go (make peers)"
	@echo "make test-pyodide vectors and cryptography in the phone's Python   (make test-pyodide-fast: for CI)"
	@echo "make browser      what the tests of the phone's page need besides Debian's chromium"
	@echo "make check        ruff, mypy --strict, import contracts, the lock"
	@echo "make vectors      fetch the official test vectors into build/vectors, and check their hashes"
	@echo "make conformance  our test vectors, and the official ones if present; VECTORS=DIR runs any directory"
	@echo "make sample       store this version's data in tests/stored"
	@echo "make simulate     SEEDS=1-1000  whole clusters with faults and malicious members, each audited; SEEDS=7 replays one"
	@echo "make simulate-channels SEEDS=1-1000  channels against a hostile host, peers and members; SEEDS=7 tells one story"
	@echo "make bench        CPU against the raw C calls, latency against its lower bound, memory, start"
	@echo "make lock         resolve the dependencies again into requirements*.lock and tools/site.lock"
	@echo "make docs         regenerate the references (commands, config.yaml, errors, policy, messages), man page and units"
	@echo "make site         the manual as a searchable site in build/site; fails on a broken link"
	@echo "make phone        the phone's page in build/phone, from packages of the usual registries (phone/README.md)"
	@echo "make wheel        the program with the phone's page inside, in dist/"
	@echo "make shell        the page as the Android app carries it, in build/android/www"
	@echo "make android      the Android app in build/android; KEY=FILE signs it (phone/android/README.md)"
	@echo "make android-check APK=FILE HASH=HEX  check that a signed app has that unsigned hash"
	@echo "make env          only create the environment (.venv)   (make env-lean: without the tools and the camera)"
	@echo "make clean        remove caches and what a build left   (make distclean: the environment too)"

$(LEAN):
	@sh tools/create-env
	@touch $@

# pip can take a half-written package for installed, so an interruption leaves no mark and the next run starts afresh.
# Little of the tools' code ever runs, so Python compiles it on use.
$(READY): | $(LEAN)
	@rm $(LEAN)
	@$(PY) -m tools.locked requirements-dev.lock --no-compile
	@touch $(LEAN) $@

env: $(READY)

env-lean: $(LEAN)

install:
	@python=$$(sh tools/find-python) && "$$python" -m tools.install \
		$(if $(INTO),--into "$(INTO)") $(if $(CAMERA),--camera "$(CAMERA)") $(if $(WHEEL),--wheel "$(WHEEL)")

demo: $(LEAN)
	@.venv/bin/assent demo

test: $(READY)
	@PYTHONPATH=tests $(PY) -m tiers "$(TIER)" $(TEST_OPTIONS)

test-fast: test

PY_313 := build/python3.13/bin/python

# uv finds that Python, or downloads it. pyenv's shims run only the version that PYENV_VERSION names.
build/python3.13/ready-$(ENV_ID): | $(READY)
	@PYENV_VERSION=3.13 .venv/bin/uv venv --quiet --no-project --clear --python 3.13 $(@D)
	@$(PY_313) -m ensurepip > /dev/null
	@.venv/bin/uv pip install --quiet --python $(PY_313) --only-binary :all: --require-hashes -r requirements-dev.lock
	@.venv/bin/uv pip install --quiet --python $(PY_313) --no-deps --no-build-isolation -e .
	@touch $@

test-3.13: build/python3.13/ready-$(ENV_ID)
	@$(MAKE) --no-print-directory conformance test TIER=quick PY=$(PY_313)

collect: $(READY)
	@$(PY) -m pytest --collect-only > /dev/null || true

guards: $(READY)
	@PYTHONPATH=.:tests $(PY) -m guards "$(ONLY)" $(TEST_OPTIONS)

# The last release, 0.15.0, for the test of an upgrade.
COMMIT_15 := a375d659b95cbb969babcec1193a81a66cf0de7a

releases: build/releases/15/ready

build/releases/%/ready: | $(READY)
	@rm -rf $(@D) && mkdir -p $(@D) && git archive $(COMMIT_$*) | tar -x -C $(@D)
	@$(OLDER_VENV) $(@D)/python
	@PYTHON=$$(realpath $(@D)/python/bin/python) $(MAKE) --no-print-directory -C $(@D) env
	@touch $@

# The report is written also when a test fails; the exit code is that of the tests.
coverage: $(READY)
	@rm -rf build/coverage && mkdir -p build/coverage
	@export COVERAGE_FILE="$(CURDIR)/build/coverage/data"; \
		PYTHONPATH=tests $(PY) -m coverage run -m tiers all $(TEST_OPTIONS); tests=$$?; \
		$(PY) -m coverage combine --quiet && $(PY) -m coverage report && $(PY) -m coverage html && exit $$tests

# REPLACE=1 overwrites the sample of a version that is not released yet.
sample: $(READY)
	@PYTHONPATH=.:tests $(PY) -m stored.make_sample $(if $(REPLACE),--replace)

# A real Bitcoin node for the tests; without it they are skipped.
PEERS := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/assent/peers

$(PEERS)/btcd:
	@command -v go > /dev/null || { echo "the Bitcoin node of the tests is built with Go: install it first" >&2; exit 1; }
	@GOBIN="$(PEERS)" go install github.com/btcsuite/btcd@v0.26.2

# Some peers, and our last release, do not run on Assent's Python. uv finds an older one, or downloads it.
OLDER_VENV := .venv/bin/uv venv --quiet --no-project --clear --python '>=3.11,<3.13'

# An Electrum server over btcd, in an environment of its own.
$(PEERS)/electrumx/bin/electrumx_server: | $(READY)
	@$(OLDER_VENV) "$(PEERS)/electrumx"
	@.venv/bin/uv pip install --quiet --python "$(PEERS)/electrumx" "e-x == 2.0.0" "plyvel == 1.5.1"

CHAIN := $(PEERS)/btcd $(PEERS)/electrumx/bin/electrumx_server

# And lnd, which takes minutes the first time, and the crate txoo. Without cargo, its tests are skipped.
peers-ci: $(CHAIN)
	@tests/peers/lnd/build
	@if command -v cargo > /dev/null; then tests/peers/txoo/build; else echo "no cargo: txoo is not built" >&2; fi

# Other people's Lightning apps. Their `bolt11` cannot be imported with bitstring 5.
PACKAGES_lnurl  := "lnurl == 2.0.2"
PACKAGES_apps   := "l402-requests == 0.9.0" "pymacaroons == 0.13.0" "nostr-sdk == 0.45.1"
PACKAGES_lnbits := "lnbits == 1.6.2"
APPS := $(foreach name,lnurl apps lnbits,$(PEERS)/$(name)/ready)

$(APPS): $(PEERS)/%/ready: | $(READY)
	@$(OLDER_VENV) "$(@D)"
	@.venv/bin/uv pip install --quiet --python "$(@D)" $(PACKAGES_$*) "bitstring < 5" && touch "$@"

$(PEERS)/alby/ready:
	@if command -v npm > /dev/null; then \
		npm install --silent --no-audit --no-fund --no-package-lock --ignore-scripts --prefix "$(@D)" \
		@getalby/sdk@9.0.0 ws@8.23.4 && touch "$@"; else echo "no npm: Alby's SDK is not installed" >&2; fi

# Installing Debian's Caddy would start a service that listens on every address, so it is only unpacked.
build/caddy/usr/bin/caddy:
	@mkdir -p build/caddy && cd build/caddy && apt-get -qq download caddy && dpkg-deb -x caddy_*.deb . && rm caddy_*.deb

# BDK, which sweeps wallets without Assent.
$(PEERS)/bdk/ready: | $(READY)
	@$(OLDER_VENV) "$(@D)"
	@.venv/bin/uv pip install --quiet --python "$(@D)" "bdkpython == 3.1.1" && touch "$@"

# And LDK, which takes minutes too. Only TIER=all and TIER=soak run its tests, and those of the apps.
peers: peers-ci $(APPS) $(PEERS)/alby/ready $(PEERS)/bdk/ready
	@command -v caddy > /dev/null || $(MAKE) --silent build/caddy/usr/bin/caddy || echo "no Caddy: its tests are skipped" >&2
	@if command -v cargo > /dev/null; then tests/peers/ldk/build; else echo "no cargo: LDK is not built" >&2; fi

# Drives Debian's chromium for the tests of the phone's page; without it they are skipped.
$(PEERS)/browser/node_modules/playwright-core/package.json:
	@npm install --silent --no-audit --no-fund --no-package-lock --ignore-scripts --prefix "$(PEERS)/browser" \
		playwright-core@1.66.1 axe-core@4.14.2

browser: $(PEERS)/browser/node_modules/playwright-core/package.json

test-chain: $(READY) $(CHAIN)
	@$(PY) -m pytest -n 1 tests/money tests/service tests/chain $(PYTEST_ARGS)

check: $(READY)
	@$(PY) -m ruff check --quiet . && echo "ruff: clean"
	@$(PY) -m ruff format --quiet --check . && echo "ruff format: clean"
	@$(PY) -m mypy
	@.venv/bin/lint-imports --no-cache
	@.venv/bin/uv pip install --quiet --python $(PY) --dry-run --offline --no-build-isolation -e '.[dev,demo,vss,postgres,http,camera]' && \
		echo "lock: in step with pyproject.toml" || { echo "the lock is out of step: run make lock" >&2; exit 1; }

# Its inputs are fetched and compiled once, then cached.
phone: $(READY)
	@$(PY) -m phone.build

wheel: phone
	@$(PY) -m phone.build.wheel

shell: phone
	@$(PY) -m phone.build.shell

android: phone
	@$(PY) -m phone.build.android build --key "$(KEY)" --cert "$(CERT)"

android-check: $(LEAN)
	@$(PY) -m phone.build.android check "$(APK)" "$(HASH)"

test-pyodide: phone $(OWN_VECTORS)
	@PYTHONPATH=.:tests $(PY) -m in_pyodide "$(VECTORS)" $(PYTEST_ARGS)

test-pyodide-fast: phone $(OWN_VECTORS)
	@PYTHONPATH=.:tests $(PY) -m in_pyodide "$(VECTORS)" --fast $(PYTEST_ARGS)

vectors:
	@python=$$(sh tools/find-python) && "$$python" -m tools.vectors $(if $(SERVER),--server "$(SERVER)")

# A run reads one directory, so our own vectors join the fetched ones.
build/vectors/%.json: tests/vectors/%.json
	@cp $< $@

conformance: $(READY) $(OWN_VECTORS)
	@PYTHONPATH=.:tests $(PY) -m conformance $(NO_OFFICIAL) "$(VECTORS)"

simulate: $(READY)
	@PYTHONPATH=.:tests $(PY) -m simulator "$(SEEDS)"

simulate-channels: $(READY)
	@PYTHONPATH=.:tests $(PY) -m tests.lightning.simulation "$(SEEDS)" --processes "$(PROCESSES)" $(if $(WITHOUT),--without "$(WITHOUT)")

bench: $(READY)
	@PYTHONPATH=.:tests $(PY) -m bench $(PARTS)

COMPILE := .venv/bin/uv pip compile --quiet --universal --python-version 3.13 --generate-hashes --only-binary :all: \
	--no-annotate --no-emit-index-url --no-emit-find-links --custom-compile-command "make lock"
# uv keeps the versions and hashes that its output file has, so a user's lock starts as a copy of the developers'.
# hatchling is there to build Assent itself without a download that no hash covers.
user_lock = cp requirements-dev.lock .venv/new.lock && echo hatchling | \
	$(COMPILE) pyproject.toml - --extra demo --extra http --extra vss --extra postgres $(2) -o .venv/new.lock && mv .venv/new.lock $(1)

lock: $(READY)
	@$(COMPILE) pyproject.toml --all-extras -o requirements-dev.lock
	@$(call user_lock,requirements.lock)
	@$(call user_lock,requirements-camera.lock,--extra camera)
	@echo 'zensical == 0.1.9' | $(COMPILE) - -o tools/site.lock

docs: $(READY)
	@$(PY) -m policy.explaining.reference > docs/reference/policy.md.new && mv docs/reference/policy.md.new docs/reference/policy.md
	@$(PY) -m tools.commands_doc > docs/reference/commands.md.new && mv docs/reference/commands.md.new docs/reference/commands.md
	@$(PY) -m tools.config_doc > docs/reference/config.md.new && mv docs/reference/config.md.new docs/reference/config.md
	@$(PY) -m tools.errors_doc > docs/reference/error-codes.md.new && mv docs/reference/error-codes.md.new docs/reference/error-codes.md
	@$(PY) -m tools.python_doc > docs/reference/python.md.new && mv docs/reference/python.md.new docs/reference/python.md
	@$(PY) -m tools.metrics_doc > docs/reference/metrics.md.new && mv docs/reference/metrics.md.new docs/reference/metrics.md
	@$(PY) -m tools.man_page > docs/assent.1.new && mv docs/assent.1.new docs/assent.1
	@$(PY) -m tools.deploy_units
	@$(PY) -m tools.leave_hash
	@$(PY) -m tools.auditing_doc

# The site's generator has an environment of its own, so that its libraries stay out of Assent's locks.
build/site-env/ready: tools/site.lock
	@python=$$(sh tools/find-python) && "$$python" -m venv --clear $(@D)
	@$(@D)/bin/python -m tools.locked $<
	@touch $@

site: build/site-env/ready
	@build/site-env/bin/zensical build --clean --strict
	@echo "to read and search it: python3 -m http.server --bind 127.0.0.1 --directory build/site"

clean:
	@rm -rf build dist .cache .pytest_cache .mypy_cache .ruff_cache .import_linter_cache .hypothesis *.egg-info
	@find . -name __pycache__ -type d -not -path './.venv/*' -prune -exec rm -rf {} +

distclean: clean
	@rm -rf .venv
