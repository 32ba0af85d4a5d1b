"""A violation of an isolation level as a SQL script."""
