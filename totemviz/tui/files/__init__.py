"""Opening, saving, sharing, and exporting runs."""
