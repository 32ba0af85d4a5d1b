"""What the events of a file probably mean, where the file does not say it."""
