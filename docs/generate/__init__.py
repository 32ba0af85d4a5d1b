"""The programs behind ``make docs``."""
