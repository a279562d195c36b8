"""Writers that turn a timeline into transcripts, summaries, packet captures, and log files."""
