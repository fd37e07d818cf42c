#!/usr/bin/env python3
"""generate_asyncio.py [--check]: generates the Python module's asyncio methods.

An asyncio class that has the HEADER below ends with generated methods: each public method of
its blocking class that it does not define above the header. With --check, nothing is written,
and the exit status is 1 if a file is out of date.
"""

import ast
import re
import sys
from pathlib import Path

MODULE = Path(__file__).resolve().parents[1] / "client/python/kv739"
HEADER = r"    # Generated from (\w+)\. .*\n.*generate_asyncio\.py.*\n"
BLOCKING_ONLY = {"die", "start", "leave"}
# The other generated methods have no docstring.
DOCSTRINGS = {
    "watch": "Use `async with` or `await` on the result to wait until the watch has started."
}
REPLACEMENTS = {
    r'(?s) *""".*?"""\n': "",
    r"\b(Client|Iterator|Lease|Lock|Watch)\b": r"Async\1",
    r"\bStopIteration\b": "StopAsyncIteration",
    r"def __(enter|exit|next)__": r"async def __a\1__",
    r"def __iter__": "def __aiter__",
    r"( +)yield from (.*)": r"\1for item in \2:\n\1    yield item",
}


def methods_of(text: str, name: str) -> dict[str, str]:
    """Returns the source of each method of a class."""
    lines = text.splitlines(keepends=True)
    return {
        node.name: "".join(lines[node.lineno - len(node.decorator_list) - 1 : node.end_lineno])
        for owner in ast.parse(text).body if isinstance(owner, ast.ClassDef) and owner.name == name
        for node in owner.body if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
    }


def generate(blocking: dict[str, str], written: dict[str, str]) -> str:
    def waits(name: str) -> bool:
        """True for `async def`, a private method that returns an Awaitable, and their callers."""
        if name in written:
            return bool(re.match(r" *(async def|def _[^>]*> Awaitable)", written[name]))
        return any(map(waits, re.findall(r"self\.(\w+)\(", blocking.get(name, ""))))

    def convert_call(call: re.Match[str]) -> str:
        return call[0] if not waits(call[2]) else ("async " if call[1] else "await ") + call[0]

    generated = ""
    for name, text in blocking.items():
        is_written = name in written or name.replace("__", "__a", 1) in written
        if is_written or name in BLOCKING_ONLY or re.match("_[a-z]", name):
            continue
        for pattern, replacement in REPLACEMENTS.items():
            text = re.sub(pattern, replacement, text)
        text = re.sub(r"(for \w+ in )?self\.(\w+)\(", convert_call, text)
        if waits(name):
            text = text.replace("    def ", "    async def ", 1)
        if name in DOCSTRINGS:
            text = text.replace(":\n", f':\n        """{DOCSTRINGS[name]}"""\n', 1)
        generated += "\n" + text
    return generated


def main() -> None:
    if sys.argv[1:] not in ([], ["--check"]):
        sys.exit(__doc__)
    texts = {path: path.read_text() for path in sorted(MODULE.glob("*.py"))}

    def regenerate(match: re.Match[str]) -> str:
        above = match.string[: match.start()]
        written = methods_of(above, re.findall(r"(?m)^class (\w+)", above)[-1])
        [source] = [text for text in texts.values() if re.search(rf"\nclass {match[2]}\b", text)]
        return match[1] + generate(methods_of(source, match[2]), written)

    for path, text in texts.items():
        current = re.sub(rf"({HEADER})(\n?    .*\n)*", regenerate, text)
        if current != text:
            if sys.argv[1:]:
                sys.exit(f"{path} is out of date: run cmake/generate_asyncio.py")
            path.write_text(current)


if __name__ == "__main__":
    main()
