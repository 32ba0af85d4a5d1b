# `make run` ends with a verdict, `make test` runs the quick tests. Both install everything they need.

# A distribution's Python comes first, because it is faster than a default build, as of pyenv.
PYTHON ?= $(shell /usr/bin/python3.11 -c 'import ensurepip, sys; print(sys.executable)' \
    2>/dev/null || command -v python3.11 || command -v python3)
VENV   ?= .venv
BIN    := $(VENV)/bin
ARGS   ?=
# As in an activated environment. Test servers would start slowly with the python3 of pyenv.
PYTEST := PATH="$(abspath $(BIN)):$$PATH" $(BIN)/pytest --dist loadscope --no-loadscope-reorder --durations 10
# Tests on real nodes often wait, so they get more processes than there are cores.
WAITING   := $(PYTEST) --numprocesses 4
COMPUTING := $(PYTEST) --numprocesses 2

# The tests start thousands of Python processes, which are faster with compiled files.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: run test lint tests test-slow test-newcomer test-core test-ci test-remote soak-remote museum isolation evidence evidence-servers clean soak soak-parts constraints wheel repair docs

run: $(VENV)/.installed
	$(BIN)/harness run --nemesis partition $(ARGS)

# The linters use one process, so they run beside the tests.
test: $(VENV)/.installed-dev
	$(MAKE) --no-print-directory --jobs 2 lint tests
	@echo "Not run: make test-slow (real nodes, a browser, many runs), test-remote, soak."

SLOW    := (docker or netns or systems or browser or slow)
NIGHTLY := (soak or remote)
tests: $(VENV)/.installed-dev
	$(COMPUTING) -m 'not $(SLOW) and not $(NIGHTLY)' $(ARGS)

# Tests on real nodes, with third-party servers and in a browser, and those that make many runs.
test-slow: $(VENV)/.installed-dev
	$(WAITING) -m '$(SLOW) and not $(NIGHTLY)' $(ARGS)

# `make test` in a clone of the last commit, by a user without Docker or FUSE. Needs root.
test-newcomer:
	PYTHON=$(PYTHON) .ci/newcomer

# The quick tests of what the newcomer lacks: root and FUSE.
# These tests use neither, so the newcomer's run is enough.
SAME_FOR_ALL := \
    $(patsubst %,tests/unit/agent/test_%.py,answers calls controls crash_states delayer dns \
        hold_turns marks netlink nfqueue packet_corruption power_loss rules tcp_proxy tunnels)
test-core: $(VENV)/.installed-dev
	$(COMPUTING) -m 'not $(SLOW) and not $(NIGHTLY)' $(SAME_FOR_ALL:%=--ignore=%) tests/unit/agent $(ARGS)

# Root continues in the newcomer's clone, so that nothing is installed twice.
# Each kind of test keeps two cores busy. Side by side, they would only starve the real nodes.
test-ci:
	PYTHON=$(PYTHON) .ci/newcomer test-core test-slow

# Tests on SSH machines and on Kubernetes, each in a lab of tests/remote/labs. Needs root, Debian 12
# and micromamba. `make test-remote LABS=ssh` runs one part. The tests of a lab share its machines,
# so they run one after another.
LABS ?= ssh kubernetes
in_labs = status=0; for lab in $(LABS); do \
    tests/remote/labs/$$lab.sh $(BIN)/pytest -o testpaths='tests/conformance tests/remote' \
    --durations 10 $(1) $(ARGS) || status=1; done; exit $$status
test-remote: $(VENV)/.installed-dev
	$(call in_labs,-m 'remote and not soak')

# The long tests in the labs.
soak-remote: $(VENV)/.installed-dev
	$(call in_labs,-m 'remote and soak' --timeout 3600)

# Demonstrates all known bugs of real systems. Takes half an hour. It asks before it installs their
# programs, unless you pass ARGS=--yes.
museum: $(VENV)/.installed-dev
	$(BIN)/harness museum all $(ARGS)

# Prints the isolation levels of databases. Takes half an hour. Needs Debian 12 and micromamba.
# Some databases break their level, so the suite ends with exit code 1.
DATABASES := postgresql-15 mariadb-server etcd-server
isolation: $(VENV)/.installed-dev
	dpkg --status $(DATABASES) >/dev/null 2>&1 || \
	    { apt-get update && apt-get install --yes --no-install-recommends $(DATABASES); }
	folders=$$($(BIN)/harness get conda:postgresql@18 conda:mongodb@8.0) && \
	    PATH="$$(printf '%s/bin:' $$folders)$$PATH" \
	    $(BIN)/harness suite examples/isolation.toml --out runs/isolation $(ARGS) || [ $$? = 1 ]
	$(BIN)/python track-record/isolation_table.py runs/isolation

# Measures the figures of the manual, which takes hours. Each part is a target, such as
# evidence-seeded. track-record/README.md says what they need.
SPEED_SEEDS ?= 1 2 3
EVIDENCE_regressions  := count_regressions.py --jobs 4
EVIDENCE_history      := count_regressions.py --set history --jobs 4
EVIDENCE_viewstamped  := count_viewstamped.py --jobs 4
EVIDENCE_blind-3      := count_published.py --list blind-3 --jobs 3
EVIDENCE_tuned        := count_published.py --list tuned --jobs 4 --seed 1 2 3
EVIDENCE_seeded       := count_seeded.py
EVIDENCE_false-alarms := count_false_alarms.py
EVIDENCE_speeds       := compare_speeds.py --limit 10 --seed $(SPEED_SEEDS) --porcupine '$(PORCUPINE)'
EVIDENCE := $(addprefix evidence-,history regressions viewstamped blind-3 tuned seeded false-alarms speeds)
.PHONY: $(EVIDENCE) evidence-performance

evidence:
	$(if $(PORCUPINE),,$(error Pass a program that runs Porcupine as PORCUPINE=COMMAND))
	$(MAKE) --no-print-directory --jobs 1 --keep-going $(EVIDENCE) evidence-performance

$(EVIDENCE): evidence-%: $(VENV)/.installed-dev
	$(BIN)/python track-record/$(EVIDENCE_$*) $(ARGS)
	$(BIN)/python track-record/write_pages.py

evidence-speeds: export PYTHONPATH := .
evidence-blind-3 evidence-tuned evidence-performance: evidence-servers

# The scripts also fetch versions from Debian unstable, which does not keep old packages.
SERVERS := etcd-server go-dqlite libunbound8 libxdp1 openvswitch-common redis-server socat zookeeper
SERVERS += kmod qemu-system-x86
evidence-servers:
	dpkg --status $(SERVERS) >/dev/null 2>&1 || \
	    { apt-get update && apt-get install --yes --no-install-recommends $(SERVERS); }

# Prints the figures of docs/performance.md and benchmarks/README.md.
ONE_ETCD := --target etcd --nodes 1 --runtime netns
BENCHMARKS := 'checker --family unique --size 1000000 --limit 60' \
    'checker --family list-append --size 100000 --limit 60' \
    'checker --family cas --size 1000000 --limit 60' \
    'checker --family unique cas rw-register --size 1000000 --limit 120 --format json --seed 211' \
    'logs 1000000' 'watch 1000000' 'budget --target etcd' walk 'walk suite' \
    crash_states 'crash_states $(ONE_ETCD)' cluster_states copies calls \
    'shapers --seconds 1 --rounds 3' threads 'threads $(ONE_ETCD)' 'simulation --runs 1' 'vm 1' \
    'engine --runs 3 --workload register' $(if $(POSTGRESQL),'load "$(POSTGRESQL)"')
evidence-performance: $(VENV)/.installed-dev
	$(BIN)/harness get debian:linux@6.1
	@$(if $(POSTGRESQL),,echo "Not run: benchmarks.load, which needs POSTGRESQL=URL.")
	@status=0; for benchmark in $(BENCHMARKS); do echo "== $${benchmark%% *}"; \
	    eval "$(BIN)/python -m benchmarks.$$benchmark" || status=1; done; exit $$status

# Writes the pages that are generated from the code and from stored results.
docs: $(VENV)/.installed
	$(BIN)/python -m docs.generate.option_reference > docs/options.md
	$(BIN)/python -m docs.generate.api_reference > docs/api.md
	$(BIN)/python -m docs.generate.feature_table > docs/features.md
	$(BIN)/python -m docs.generate.config_schema > docs/harness.schema.json
	$(BIN)/python track-record/write_pages.py

lint: $(VENV)/.installed-dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	nice -n 3 $(BIN)/mypy
	$(BIN)/lint-imports

# The packages to publish.
wheel: $(BIN)/pip
	$(BIN)/pip install --quiet build
	rm -rf dist
	$(BIN)/python -m build --outdir dist .

# The long tests, those that depend on chance, and all properties with many new examples. Each part
# is a target, such as soak-sim. `rest` has all files that no other part names.
SOAK_properties  := tests/property
SOAK_seeded-bugs := tests/sim/test_seeded_bugs.py tests/sim/test_triage.py
SOAK_sim         := $(filter-out $(SOAK_seeded-bugs),$(wildcard tests/sim/test_*.py))
SOAK_unit        := tests/unit
SOAK_manual      := tests/cli/test_manual.py tests/cli/test_guides.py
SOAK_cli         := $(filter-out $(SOAK_manual),$(wildcard tests/cli/test_*.py))
SOAK_conformance := tests/conformance
SOAK_storage     := tests/storage
SOAK_faults      := tests/faults
SOAK_servers     := tests/servers tests/compose
SOAK_databases   := $(patsubst %,tests/systems/test_%.py,mongodb orders played_scripts postgresql transactions)
SOAK_systems     := $(filter-out $(SOAK_databases),$(wildcard tests/systems/test_*.py))
NAMED_PARTS := properties seeded-bugs sim unit manual cli conformance storage faults servers databases systems
SOAK_rest := tests $(addprefix --ignore=,$(foreach part,$(NAMED_PARTS),$(SOAK_$(part))))
SOAK_TESTS := $(addprefix soak-,$(NAMED_PARTS) rest)
SOAK_RUNS  := soak-raft-docker soak-raft-netns
.PHONY: $(SOAK_TESTS) $(SOAK_RUNS)

# If the machine crashes, the end of this file shows the tests, the free memory and kernel messages.
SOAK_LOG ?= build/soak.log
LOGGED   := $(BIN)/python -m tests.support.soak_log $(SOAK_LOG)

# All parts, one after another, even if one has failed.
soak:
	$(MAKE) --no-print-directory --jobs 1 --keep-going $(SOAK_TESTS) $(SOAK_RUNS)

soak-parts:
	@printf '%s\n' $(SOAK_TESTS) $(SOAK_RUNS)

$(SOAK_TESTS): soak-%: $(VENV)/.installed-dev
	$(LOGGED) env HYPOTHESIS_PROFILE=soak $(WAITING) -m '(soak or hypothesis) and not remote' --timeout 7200 $(SOAK_$*) $(ARGS)

# The correct reference cluster under the basic faults, on one runtime.
$(SOAK_RUNS): soak-raft-%: $(VENV)/.installed-dev
	$(LOGGED) $(BIN)/python benchmarks/soak.py --runtimes $* --runs 1 $(RAFT_ARGS)

# Removes what runs left, the images of the nodes, and everything that was installed here.
# Docker lists the newest image first, so each one goes before the image that it was built from.
clean:
	-[ ! -e $(BIN)/harness ] || $(BIN)/harness clean
	-docker image ls --quiet --filter label=quorum-harness.image | uniq | xargs -r docker image rm --force
	rm -rf $(VENV) build dist *.egg-info

# An environment can be half-made: after Ctrl-C, without the package python3-venv, or in a folder
# that has moved. So a step is repeated unless its program works.
unless_works = $(shell $(BIN)/$(1) --version >/dev/null 2>&1 || echo repair)

# venv replaces neither a broken link to Python nor a broken pip.
$(BIN)/pip: $(call unless_works,pip)
	if [ -f $(VENV)/pyvenv.cfg ]; then \
	    find $(BIN) -name 'python*' -type l ! -exec test -e {} \; -delete; \
	    rm -rf $(VENV)/lib/*/site-packages/pip $(VENV)/lib/*/site-packages/pip-*.dist-info; fi
	$(PYTHON) -m venv $(VENV)

$(VENV)/.installed: pyproject.toml $(call unless_works,harness) | $(BIN)/pip
	$(BIN)/pip install --quiet --editable .
	touch $@

# Other platforms and versions of Python may lack a pinned package, so they get the newest ones.
# So does a new environment with `make test CONSTRAINTS=`.
PINNED_ABI := cpython-311-x86_64-linux-gnu
is_pinned = $(filter $(PINNED_ABI),$(shell $(1) -c \
    'import sysconfig; print(sysconfig.get_config_var("SOABI"))' 2>/dev/null))
CONSTRAINTS ?= $(if $(call is_pinned,$(BIN)/python),constraints.txt)

# Pins the newest versions that pyproject.toml allows.
constraints:
	$(if $(call is_pinned,$(PYTHON)),,$(error The pins are for $(PINNED_ABI). Pass such a PYTHON))
	$(PYTHON) -m venv --clear build/newest
	build/newest/bin/pip install --quiet --no-compile --editable '.[dev]'
	{ grep '^#' constraints.txt; build/newest/bin/pip freeze --exclude-editable; } > build/newest/pins
	mv build/newest/pins constraints.txt
	rm -rf build/newest

# uv needs a fraction of pip's processor time, but does not read pip's settings. So pip installs the
# packages if it has its own index, or if uv fails.
DEV_PACKAGES = --quiet $(CONSTRAINTS:%=--constraint %) --editable '.[dev]'
WITH_UV = ! $(BIN)/pip config list | grep -q index && \
    $(BIN)/pip install --quiet $(CONSTRAINTS:%=--constraint %) uv && \
    $(BIN)/uv pip install --no-cache --python $(BIN)/python $(DEV_PACKAGES)

# Python compiles the few modules that are used when it imports them.
$(VENV)/.installed-dev: pyproject.toml constraints.txt | $(BIN)/pip
	{ $(WITH_UV); } || $(BIN)/pip install --no-compile $(DEV_PACKAGES)
	touch $(VENV)/.installed $@
