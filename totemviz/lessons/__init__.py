"""Lessons: a few short steps through something a cluster really does, each checked against the timeline.

A lesson is data: one TOML file in the top-level folder ``lessons/``. What it can do, and how it is written, stands in
``README.md`` there.

The files of this room, in reading order:

* ``format``: the form of a lesson, read strictly; every error is one line with file, line and mend.
* ``questions``: what can be asked, and what is right. ``variants``: lessons that are different each time;
  ``challenges``: each variant as a numbered challenge.
* ``match``: patterns over events, compiled once. ``actions``: what a learner does, as data. ``figures``: those in
  texts.
* ``checks``: whether a task is done, from what was seen up to the cursor.
* ``run``: ``LessonRun``, one learner in one lesson. The app moves the session, then calls ``update()``; what may not
  be seen yet the session asks for (``Simulation.gate``).
* ``learner``: does a task as its solution says. ``ways``: takes every way through a lesson.
* ``ending``: after the last lesson.
* ``draft``: a lesson out of what somebody did in the cockpit.
* ``library``: which lessons there are. ``progress``: what is kept between two sittings: the steps done and the run
  itself, as a scenario, so that coming back finds the same cluster at the same event.
"""
