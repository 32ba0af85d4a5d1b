"""How users name and time faults, as in ``slow:delay=300ms:for=5s``."""
