"""The optional features, each in a folder of its own.

They may import the main path. It knows only the protocols that they implement, and finds them by
their entry points. So a run loads only those that it needs.
"""
