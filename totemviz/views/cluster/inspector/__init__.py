"""The inspector, which shows the fields of the current step's packet beside the picture of the Cluster view."""
