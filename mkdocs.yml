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
markdown_extensions: [tables, toc]
validation:
  links:
    # Links to source files are outside the site. tests/unit/test_docs.py checks them.
    not_found: info
nav:
  - Ten minutes: index.md
  - Use:
      - Your system: your-system.md
      - Other machines: remote.md
      - Clients: clients.md
      - SQL databases: sql.md
      - Your application: application.md
      - Transactions: transactions.md
      - In Python: python.md
      - Verdicts: verdicts.md
      - Causes: causes.md
      - The report: report.md
      - Suites: suites.md
      - Continuous integration: ci.md
      - Finding the commit: bisect.md
      - Recorded histories: checking.md
      - Maelstrom: maelstrom.md
      - Compatibility: compatibility.md
      - Coming from Jepsen: from-jepsen.md
      - Where it runs: environments.md
  - Look up:
      - What works where: features.md
      - Options: options.md
      - Faults: nemeses.md
      - Acknowledgements and retries: acknowledgements.md
      - Workloads: workloads.md
      - Watches: watch.md
      - Logs: logs.md
      - Extending: extending.md
      - New operations: new-operations.md
      - Power loss: power-loss.md
      - Clock skew: clock-skew.md
      - Effects of faults: fault-effects.md
      - Simulation: simulation.md
      - When a run went wrong: explain.md
      - Track record: track-record.md
      - Examples of shrunk failures: stories.md
      - Claims about consensus: claims.md
      - Real systems: real-systems.md
      - Performance: performance.md
      - History format: history-format.md
      - Trace format: trace-format.md
  - Inside:
      - The checker: checker.md
      - The compiled core: native.md
      - The engine: engine.md
      - More load: load.md
      - The agent: agent-protocol.md
      - The reference Raft: raft-protocol.md
