"""SQL databases as systems under test."""
