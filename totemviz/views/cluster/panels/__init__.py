"""The panels under the nodes. `totemviz.views.cluster.contents` lists them in order."""
