"""One reader for each format. It turns text into records, and decides no meaning."""
