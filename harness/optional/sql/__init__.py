"""The SQL that clients send and reports print."""
