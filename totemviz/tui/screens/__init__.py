"""Modal screens: generic dialogs, the help screen, the glossary, and the fault menu."""
