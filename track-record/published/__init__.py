"""The published bugs. Each list has a folder for each deployment."""
