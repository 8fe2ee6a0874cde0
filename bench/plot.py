"""plot.py - bars and curves, in SVG files that need no library to make or to show."""
import math
from xml.sax.saxutils import escape

LABEL_WIDTH, UNIT_WIDTH, RATIO_MAX, BAR, GAP, TOP = 420, 180, 2, 9, 7, 58
PANEL, MARGIN = 250, 65
COLOURS = ("#1f6fb5", "#d9822b", "#3a8f4b")


def text(x: float, y: float, words: str, anchor: str = "start", size: int = 12) -> str:
    return (f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" font-size="{size}">'
            f'{escape(words)}</text>')


def bar(x: float, y: float, width: float, which: int) -> str:
    return (f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{BAR - 1}" '
            f'fill="{COLOURS[which % len(COLOURS)]}"/>')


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


def svg(title: str, others: list[str], rows: list[tuple[str, list[float]]]) -> str:
    """rows: a figure, and its ratio to each of the others.  A bar beyond RATIO_MAX is cut."""
    step = BAR * len(others) + GAP
    width, height = LABEL_WIDTH + int(UNIT_WIDTH * RATIO_MAX) + 50, TOP + step * len(rows) + 22
    parts = head(title, width, height)
    for which, name in enumerate(others):
        parts += [bar(LABEL_WIDTH + 150 * which, 35, BAR, which),
                  text(LABEL_WIDTH + 150 * which + 14, 43, name)]
    one = LABEL_WIDTH + UNIT_WIDTH
    parts += [f'<path d="M{one} {TOP - 5}V{height - 20}" stroke="#888"/>',
              text(one, height - 6, "the same", "middle")]
    for number, (figure, ratios) in enumerate(rows):
        top = TOP + number * step
        parts.append(text(LABEL_WIDTH - 8, top + step / 2, figure, "end"))
        for which, ratio in enumerate(ratios):
            length, y = UNIT_WIDTH * min(ratio, RATIO_MAX), top + which * BAR
            parts += [bar(LABEL_WIDTH, y, length, which),
                      text(LABEL_WIDTH + length + 4, y + BAR - 1, f"{ratio:.2f}", size=9)]
    return "\n".join([*parts, "</svg>\n"])
