"""Write your own Totem: the exercises in which a learner writes the four stages (`totemviz build`).

The learner's code runs only in a child process, which returns the plain data of `reports`:

    course ── process ═╪═ child ── checker ─┬─ trial ─── rules
       │               │                    │     └─────┐
    slides, picture    │                    └─ finale ── member ── program

`trial` runs the code on a bare ring under one of the `attacks`, and `finale` runs it below corosync and pmxcfs in the
simulator. In both, `story` turns the calls into frames. The texts are in `lessons/build/`.
"""
