"""The parts of a stored result: the outcome, findings, causes and the tested set-up."""
