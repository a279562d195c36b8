"""A corosync.conf explained to its admin.

report                   everything that is known of it, in words
advice, quorum, links    one trap a rule
changes                  what to change, as data: applied by tests to real clusters, and told in words
verdict                  who may fail: read off runs of the very cluster
"""
