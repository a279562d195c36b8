"""The history of a run, as the Timeline view shows it: state lanes, time series, and a chain of steps.

An incident is a chain of steps, such as a disk that hangs or a token timeout. `History` reads each event once:

- `totemviz.state.fact_log` records the changes of the slow facts, and `lane_wording` puts them into words.
- `step_builder` decides which events and changes are steps. Their causes come from `CausalGraph`. It delegates to
  `membership_steps`, `departure_steps`, and `ha_steps`.
- `plot_builder` fills the time series.
"""

from totemviz.analysis.history.index import History

__all__ = ["History"]
