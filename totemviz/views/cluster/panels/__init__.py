"""The panels under the ring. `totemviz.views.cluster.contents` lists them in order."""
