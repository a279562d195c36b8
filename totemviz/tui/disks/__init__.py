"""The Compare disks screen."""
