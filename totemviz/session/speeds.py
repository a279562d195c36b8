"""The available playback speeds. At speed 1, an idle ring runs in real time."""

import math

_SLOW_SPEEDS = (0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5)
SPEEDS = (*_SLOW_SPEEDS, 1.0, 2.0, 5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0)


def round_speed(speed: float) -> float:
    """Return the value in `SPEEDS` that is nearest to a positive speed, on a logarithmic scale."""
    return min(SPEEDS, key=lambda candidate: abs(math.log(candidate / speed)))
