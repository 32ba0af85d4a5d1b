"""The results of many runs: their summaries, their failures, and which failures are new."""
