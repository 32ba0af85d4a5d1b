# Publishes a tag such as v1.2.3 on PyPI: the harness, and its compiled core for the usual platforms
# and as source code. Nothing is published unless the tests pass.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  harness:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - name: build
        run: |
          pip install --quiet build
          python -m build --outdir dist .
      - name: the version equals the tag
        run: test -f "dist/quorum_harness-${GITHUB_REF_NAME#v}-py3-none-any.whl"
      - name: try the built package
        run: |
          pip install --quiet dist/*.whl
          cd "$RUNNER_TEMP"
          harness run --runtime sim --nodes 3 --time-limit 5 --seed 1
      - uses: actions/upload-artifact@v7
        with:
          name: dist-harness
          path: dist

  native:
    strategy:
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm, macos-latest, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
      - uses: PyO3/maturin-action@v1
        with:
          working-directory: native
          command: build
          args: --release --out dist ${{ matrix.runner == 'ubuntu-latest' && '--sdist' || '' }}
          manylinux: auto
      - uses: actions/upload-artifact@v7
        with:
          name: dist-native-${{ matrix.runner }}
          path: native/dist

  publish:
    needs: [tests, harness, native]
    runs-on: ubuntu-latest
    # PyPI accepts only one new project from each environment of a workflow.
    strategy:
      fail-fast: false
      matrix:
        include:
          - { environment: pypi, artifacts: dist-harness }
          - { environment: pypi-native, artifacts: dist-native-* }
    environment: ${{ matrix.environment }}
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: ${{ matrix.artifacts }}
          path: dist
          merge-multiple: true
      - uses: pypa/gh-action-pypi-publish@release/v1
