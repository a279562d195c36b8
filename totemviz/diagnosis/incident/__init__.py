"""What happened: a cluster's logs, and what it said when it was asked, become findings; then words.

finding    what a finding is: facts, and the lines they rest on. What a kind of it may declare of itself
kinds/     a page for each kind: how bad it is, what it comes of, which lines say it; the words, what to do, who says so
rules/     what lines alone do not say: a history in, findings out; no sentence in them
settle     the one place that says what explains what, and whether something broke; proof: what is missing to say so
words      a page with a finding's values filled in
headline   the first sentences; report: all of it; night: who was away, and when, for a picture

To change words edit ``kinds/``. To find something new write its page there, and a rule if no line alone says it.
"""

from totemviz.diagnosis.incident.correlate import Account, settle
from totemviz.diagnosis.incident.finding import Finding, Weight

__all__ = ["Account", "Finding", "Weight", "settle"]
