name: tests
on:
  push:
    branches: [main]  # Other branches are tested through their pull requests.
  pull_request:
  workflow_call:  # release.yml tests each tag.

# A new commit cancels the run of its pull request or branch. Each tag is a group of its own.
concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: true

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python-version: ["3.11", "3.15"]
        target: [test-newcomer, test-core, test-slow]
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/ci
        with:
          target: ${{ matrix.target }}
          python-version: ${{ matrix.python-version }}

  # These machines lack some features. Without the variable CI, their tests are skipped.
  platforms:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: env -u CI make test PYTHON=python

  # A Mac with Apple silicon builds the same image as the Arm runner.
  container:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@v7
      - run: container/run harness run --runtime netns --nemesis partition,power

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
