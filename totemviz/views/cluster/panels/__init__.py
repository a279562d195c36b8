"""The tables and lines that the Cluster view draws below or beside the nodes."""
