"""The reference server with an ordinary client, and the triggers of its seeded bugs."""
