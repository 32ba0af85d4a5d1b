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
    # Links to source files are outside the site. tests/unit/test_docs.py checks them.
    not_found: info
nav:
  - Start:
      - index.md
      - how-it-works.md
      - jepsen.md
      - limits.md
  - Tutorials:
      - tutorials/cluster.md
      - tutorials/library.md
      - tutorials/application.md
  - Connect:
      - your-system.md
      - clients.md
      - sql.md
      - embedded.md
      - application.md
      - services.md
      - remote.md
      - maelstrom.md
  - Choose:
      - workloads.md
      - nemeses.md
      - walk.md
      - crashes.md
      - copies.md
      - calls.md
      - threads.md
      - logs.md
      - watch.md
      - load.md
  - Understand:
      - verdicts.md
      - transactions.md
      - debugging.md
      - vm.md
      - troubleshooting.md
  - Automate:
      - ci.md
      - python.md
      - checking.md
      - extending.md
  - Reference:
      - Commands and options: options.md
      - api.md
      - What works where: features.md
      - history-format.md
      - trace-format.md
      - reference-raft.md
      - compatibility.md
  - Evidence:
      - track-record.md
      - real-systems.md
      - performance.md
