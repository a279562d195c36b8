"""Shows a checkup. `picture` draws it for the screen, and `page` makes the HTML page that the user hands on."""
