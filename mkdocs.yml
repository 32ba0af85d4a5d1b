site_name: Quorum Harness
site_description: Tests whether a replicated system keeps its promises while faults are injected.
theme:
  name: material
  font: false  # the pages must work offline
  features: [navigation.sections, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
markdown_extensions: [tables, toc, pymdownx.highlight, pymdownx.superfences]
validation:
  links:
    # Links to source files are outside the site. tests/project/test_docs.py checks them.
    not_found: info
nav:
  - Start:
      - index.md
      - how-it-works.md
  - Tutorials:
      - tutorials/cluster.md
      - tutorials/library.md
      - tutorials/application.md
  - Guide:
      - your-system.md
      - clients.md
      - prepare.md
      - suite.md
      - verdicts.md
      - confirm.md
      - ci.md
      - troubleshooting.md
  - Reference:
      - In detail:
          - servers.md
          - client-reference.md
          - client-programs.md
          - suite-reference.md
          - checks.md
          - report.md
          - debugging.md
      - The harness:
          - Commands and options: options.md
          - glossary.md
          - limits.md
          - container.md
          - What works where: features.md
          - compatibility.md
          - jepsen.md
      - Systems:
          - sql.md
          - embedded.md
          - application.md
          - services.md
          - remote.md
          - maelstrom.md
          - assertions.md
      - Faults:
          - nemeses.md
          - disks.md
          - walk.md
          - copies.md
          - crashes.md
          - calls.md
          - threads.md
      - Workloads:
          - workloads.md
          - transactions.md
          - logs.md
          - watch.md
      - Python:
          - python.md
          - extending.md
          - api.md
      - Recorded data:
          - checking.md
          - history-format.md
          - trace-format.md
      - Repeatable runs:
          - vm.md
          - reference-raft.md
  - Evidence:
      - track-record.md
      - performance.md
