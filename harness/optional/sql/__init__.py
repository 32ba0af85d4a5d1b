"""SQL databases: their dialects, the ``adapter`` that calls them, and scripts in ``reporting``."""
