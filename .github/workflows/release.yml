# Publishes a tag such as v1.2.3 on PyPI. Nothing is published unless the tests pass.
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

  publish:
    needs: [tests, harness]
    runs-on: ubuntu-latest
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: dist-harness
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
