"""An operator's actions: changes of members and leaders, snapshots and upgrades."""
