"""plot.py - ratios as bars, in an SVG file that needs no library to make or to show."""
from xml.sax.saxutils import escape

LABEL_WIDTH, UNIT_WIDTH, RATIO_MAX, BAR, GAP, TOP = 420, 180, 2, 9, 7, 58
COLOURS = ("#1f6fb5", "#d9822b", "#3a8f4b")


def text(x: float, y: float, words: str, anchor: str = "start", size: int = 12) -> str:
    return (f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" font-size="{size}">'
            f'{escape(words)}</text>')


def bar(x: float, y: float, width: float, which: int) -> str:
    return (f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{BAR - 1}" '
            f'fill="{COLOURS[which % len(COLOURS)]}"/>')


def svg(title: str, others: list[str], rows: list[tuple[str, list[float]]]) -> str:
    """rows: a figure, and its ratio to each of the others.  A bar beyond RATIO_MAX is cut."""
    step = BAR * len(others) + GAP
    width, height = LABEL_WIDTH + int(UNIT_WIDTH * RATIO_MAX) + 50, TOP + step * len(rows) + 22
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
             'font-family="sans-serif">', '<rect width="100%" height="100%" fill="white"/>',
             text(width / 2, 20, title, "middle", 14)]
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
