"""What only some clusters offer to faults, such as power losses, clock skew or held calls."""
