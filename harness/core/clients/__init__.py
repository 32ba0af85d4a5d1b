"""Support for the user's client code: its mistakes, its assertions and its stuck threads."""
