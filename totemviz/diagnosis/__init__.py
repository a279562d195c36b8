"""What is said about a cluster: what its corosync.conf means, what happened in a night of logs.

conf        a corosync.conf: who may fail, how long things take, what to mend; judged by running its cluster
incident    logs and outputs of commands: what happened, what explains what, how it is now, and what to do
database    a config.db: is it whole, and what can be saved
report      all in one form: as text, for a forum, for programs, without names

It reads no files and draws nothing: ``recorded/`` brings the lines, ``cli/`` and ``tui/`` show the report.
"""
