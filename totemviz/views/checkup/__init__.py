"""Shows a checkup.

`picture` draws it for the screen, with the `cards` of the nodes and the `tones` of the results. `page` makes the HTML
page that the user shares.
"""
