"""The tables and lines that accompany the ring and the rack."""
