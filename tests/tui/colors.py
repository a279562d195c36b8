"""Measures how colors look: their contrast, and their appearance with each type of color vision."""

from operator import mul

from rich.color import Color

COLOR_VISION = {
    "normal": ((1, 0, 0), (0, 1, 0), (0, 0, 1)),
    "protanopia": ((0.152, 1.053, -0.205), (0.115, 0.786, 0.099), (-0.004, -0.048, 1.052)),
    "deuteranopia": ((0.367, 0.861, -0.228), (0.280, 0.673, 0.047), (-0.012, 0.043, 0.969)),
    "tritanopia": ((1.256, -0.077, -0.179), (-0.078, 0.931, 0.148), (0.005, 0.691, 0.304)),
}
"""Matrices for linear RGB, from Machado, Oliveira, and Fernandes (2009)."""
RGB_TO_XYZ = ((0.4339, 0.3762, 0.1899), (0.2126, 0.7152, 0.0722), (0.0177, 0.1095, 0.8728))
"""The conversion from linear RGB to CIE XYZ, relative to white."""


def to_xyz(color: Color, vision: str = "normal") -> list[float]:
    parts = color.get_truecolor().normalized
    parts = [part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4 for part in parts]
    for matrix in (COLOR_VISION[vision], RGB_TO_XYZ):
        parts = [min(1, max(0, sum(map(mul, row, parts, strict=True)))) for row in matrix]
    return parts


def luminance(color: Color) -> float:
    """Return the relative luminance as defined by WCAG 2."""
    return to_xyz(color)[1]


def contrast(one: Color, other: Color) -> float:
    light, dark = sorted((luminance(one), luminance(other)), reverse=True)
    return (light + 0.05) / (dark + 0.05)
