"""The screens: the start screen, the simulator, the help, the fault menu, and generic dialogs."""
