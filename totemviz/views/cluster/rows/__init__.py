"""The rows of a node's card. `totemviz.views.cluster.contents` lists them in order."""
