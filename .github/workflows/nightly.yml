name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./
        with:
          config: .github/nightly.toml
          budget: 60m

  # Users get the newest packages, not those of constraints.txt.
  newest-packages:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/ci
        with:
          target: test test-slow CONSTRAINTS=

  soak-parts:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "targets=$(make soak-parts | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  soak:
    needs: soak-parts
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.soak-parts.outputs.targets) }}
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/ci
        with:
          target: ${{ matrix.target }}

  # The labs are written for Debian 12, so they run in a container. They have not been tested on
  # GitHub's runners, which have cgroup v2.
  remote:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        lab: [ssh, kubernetes]
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - name: tests in the lab
        run: |
          docker run --rm --init --privileged --cgroupns host --env CI=true \
            --volume "$PWD:/project" --workdir /project \
            --volume "$(command -v micromamba):/usr/local/bin/micromamba:ro" \
            debian:12 sh -c '
              apt-get update &&
              apt-get install --yes --no-install-recommends \
                ca-certificates docker.io make python3-venv &&
              make --keep-going test-remote soak-remote LABS=${{ matrix.lab }}'
