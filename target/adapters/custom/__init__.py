"""The user's own system, and the clients that users write."""
