"""What checks and explanations share: how anomalies are built, and what counts as a loss."""
