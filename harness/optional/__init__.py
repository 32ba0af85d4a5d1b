"""The optional features, each in a folder of its own."""
