"""plot.py - bars and curves, in SVG files that need no library to make or to show."""
import math
from xml.sax.saxutils import escape

BARS_WIDTH, BAR_HEIGHT, BAR, TOP = 165, 110, 42, 58
PANEL, MARGIN = 250, 65
COLOURS = ("#1f6fb5", "#d9822b", "#3a8f4b")


def text(x: float, y: float, words: str, anchor: str = "start", size: int = 12) -> str:
    return (f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" font-size="{size}">'
            f'{escape(words)}</text>')


def head(title: str, width: int, height: int) -> list[str]:
    return [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
            'font-family="sans-serif">', '<rect width="100%" height="100%" fill="white"/>',
            text(width / 2, 20, title, "middle", 14)]


def curve(points: list[tuple[float, float]], which: int) -> str:
    """Two share a colour, and the second of them is dashed."""
    colour = COLOURS[which // 2 % len(COLOURS)]
    return (f'<path d="M{"L".join(f"{x:.0f} {y:.0f}" for x, y in points)}" fill="none" '
            f'stroke="{colour}" stroke-width="2" stroke-dasharray="{"5 4" if which % 2 else 0}"/>'
            + "".join(f'<circle cx="{x:.0f}" cy="{y:.0f}" r="3" fill="{colour}"/>'
                      for x, y in points))


def curves(title: str, unit: str, xs: list[int], panels: dict[str, dict[str, list[float]]]) -> str:
    """Panels side by side, with the same logarithmic axes and the same names of curves."""
    def place(value: float, low: float, high: float) -> float:
        return PANEL * math.log(max(value, low) / low) / (math.log(high / low) or 1)
    every = [max(y, 1) for panel in panels.values() for ys in panel.values() for y in ys]
    ticks = [digit * 10**power for power in range(9) for digit in (1, 2, 5)]
    low, high = max(t for t in ticks if t <= min(every)), min(t for t in ticks if t >= max(every))
    bottom = TOP + PANEL
    parts = head(title, len(panels) * (PANEL + MARGIN) + 25, bottom + 75)
    for number, (name, panel) in enumerate(panels.items()):
        left = MARGIN + number * (PANEL + MARGIN)
        at = [left + place(x, xs[0], xs[-1]) for x in xs]
        parts += [text(left + PANEL / 2, TOP - 10, name, "middle", 13),
                  text(left + PANEL / 2, bottom + 34, unit, "middle"),
                  *(text(x, bottom + 18, str(label), "middle") for x, label in zip(at, xs))]
        for tick in ticks[ticks.index(low):ticks.index(high) + 1]:
            y = bottom - place(tick, low, high)
            parts += [f'<path d="M{left} {y:.0f}h{PANEL}" stroke="#ddd"/>',
                      text(left - 8, y + 4, f"{tick:,}", "end", 11)]
        parts += [curve([(x, bottom - place(y, low, high)) for x, y in zip(at, ys)], which)
                  for which, ys in enumerate(panel.values())]
    for which, name in enumerate(next(iter(panels.values()))):
        left = MARGIN + 225 * which
        parts += [curve([(left, bottom + 56), (left + 32, bottom + 56)], which),
                  text(left + 42, bottom + 60, name)]
    return "\n".join([*parts, "</svg>\n"])


def bars(title: str, panels: dict[str, dict[str, float]]) -> str:
    """Panels side by side, each with its own scale, which begins at zero."""
    bottom = TOP + 30 + BAR_HEIGHT
    parts = head(title, len(panels) * BARS_WIDTH, bottom + 30)
    for number, (name, values) in enumerate(panels.items()):
        left = number * BARS_WIDTH
        parts += [text(left + BARS_WIDTH / 2, TOP, name, "middle", 14),
                  f'<path d="M{left + 25} {bottom}h{BARS_WIDTH - 50}" stroke="#888"/>']
        for which, (label, value) in enumerate(values.items()):
            x = left + BARS_WIDTH * (which + 1) / (len(values) + 1)
            height = BAR_HEIGHT * value / (max(values.values()) or 1)
            parts += [f'<rect x="{x - BAR / 2:.0f}" y="{bottom - height:.0f}" width="{BAR}" '
                      f'height="{height:.0f}" fill="{COLOURS[which % len(COLOURS)]}"/>',
                      text(x, bottom - height - 6, f"{value:,}", "middle", 14),
                      text(x, bottom + 18, label, "middle")]
    return "\n".join([*parts, "</svg>\n"])
