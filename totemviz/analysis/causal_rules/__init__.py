"""The rules that find a meaningful cause for an event.

Every event records the event that directly triggered it. That cause is often uninformative: a token arrives because
another node passed it on. Rules therefore find a more meaningful cause for some kinds of events. For example, a node
detects another ring only because a link was repaired or a process resumed, quorum changes because the membership
changed, and a message is retransmitted because it was lost.

The rules are the methods named `_why_KIND`, where KIND is an event kind. Each rule returns the best explanation, or
None. The methods named `_also_KIND` return the IDs of further causes, which rank below the event's own `cause`.

Each subject has one module: `network`, `processes`, `membership`, `writes`, `watchdog`, and `ha`. The class of a
subject extends the classes whose lookups it needs, and `CausalGraph` applies the rules of all of them.
"""
