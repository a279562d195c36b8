"""The corosync.conf linter.

- `report`: builds the report.
- `timeouts`: calculates the effective timeouts.
- `general_rules`, `quorum_rules`, and `link_rules`: each rule checks for one common mistake.
- `conf_queries`: shared queries about the file, such as the settings of each link.
- `warning`: the result of a rule.
- `fixes`: suggested edits, which can be both described and applied.
- `fault_tolerance`: simulates the cluster to find out which failures it survives.
"""
