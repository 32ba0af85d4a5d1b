name: tests
on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python-version: ["3.11", "3.14"]
        target: [test, test-slow, test-systems]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python-version }}
      - run: sudo apt-get update && sudo apt-get install -y nftables iptables iproute2 etcd-server redis-server libzookeeper-java mariadb-server-core nats-server user-mode-linux
      - uses: mamba-org/setup-micromamba@v3
      - name: Add the source of PostgreSQL 15, which Ubuntu lacks
        run: sudo /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
      - name: Allow the user namespaces of the tests without root
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      # Tests install packages and change users. These users must reach the files.
      - name: Run the tests as root
        run: |
          chmod o+x "$HOME"
          sudo --preserve-env env "PATH=$PATH" "PYTHON=$(command -v python)" bash .ci/run ${{ matrix.target }}

  verdict:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - run: make run
      # The upload follows this link to the last run, so it would contain that run twice.
      - run: rm -f runs/latest
        if: always()
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: runs
          path: runs
          if-no-files-found: error
