"""Writers that turn a timeline into transcripts and log files."""
