"""Reads the text that a browser would show for an animated SVG image."""

import re
from xml.etree import ElementTree

SVG = "{http://www.w3.org/2000/svg}"


def read_visible_text(svg: str, percent: float | None = None) -> list[str]:
    """Return the texts that are visible at a point of the animation, or in the still image if `percent` is None."""
    texts = []
    for group in ElementTree.fromstring(svg).findall(f"{SVG}g"):
        visibility = group.get("visibility", "visible")
        if percent is not None and group.get("class"):
            keyframes = re.search(rf"@keyframes {group.get('class')}\{{(.*?\}})\}}", svg)[1]
            steps = re.findall(r"([\d.]+)%\{visibility:(\w+)\}", keyframes)
            visibility = ["hidden", *(value for start, value in steps if float(start) <= percent)][-1]
        if visibility == "visible":
            texts += group.iter(f"{SVG}text")
    return [text.text for text in sorted(texts, key=lambda text: (int(text.get("y")), int(text.get("x"))))]
