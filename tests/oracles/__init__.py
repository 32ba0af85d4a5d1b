"""Random histories, and independent searches with which the checkers are compared."""
