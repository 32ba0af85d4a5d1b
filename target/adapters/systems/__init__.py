"""The third-party systems that ``--target`` knows."""
