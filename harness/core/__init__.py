"""Types that all packages share: operations, histories, faults, plans, verdicts, protocols.

This package uses only the standard library and imports no other package of the project. So every
package can use these types without depending on another one.
"""

CALLS_CLIENTS = True
"""The stack of a stuck client is shown without the frames of this package."""
