"""The Cluster view, which shows the nodes in one of two pictures.

The round ring is best for following the token, and the rack is best for following writes and faults.

Rendering takes three steps:

1. The table in `totemviz.model.steps.layers` defines which layers each picture has.
2. `scene_builder` reads the cluster state and returns an immutable `ClusterScene`, with the help of the `*_labels`
   modules. All text about a fault comes from `status_labels`.
3. `scene_renderer` draws the scene on a `Canvas`, as a `round_ring` or as a `rack`. Their layouts depend on the
   layers and the size of the screen, but not on time, so the nodes stay in place.

The widget is in `totemviz.tui.pages.cluster`.
"""
