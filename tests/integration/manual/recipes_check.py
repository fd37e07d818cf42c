#!/usr/bin/python3
"""Checks that recipes.py notices a wrong page. Arguments are passed on to recipes.py."""

import re
import subprocess
import sys
import tempfile
import unittest

import fixture
import recipes

# Every line that must be reported says WRONG.
PAGE = """\
```sh
greeting=hello
```

```console
$ kv739 put greeting "$greeting"
...
$ kv739 get greeting
hello
$ kv739 get greeting  # WRONG
goodbye
$ kv739 get missing 2>/dev/null
$ echo $?
1
$ false; echo $?  # WRONG
4
$ kv739 get missing  # WRONG: the dots must not hide a failure
...
$ cat <<END
one
END
one
```

`saved.py`:

```python
print('it is "$saved"')
```

```console
$ python3 saved.py
it is "$saved"
```

1. In a list:

   ```sh
   false  # WRONG, although the block's last command succeeds
   true
   ```

<!-- not run: it would fail -->
```sh
false
```

```sh
exit 0  # WRONG: the rest of the page would not run
```
"""


def run(page: str, *options: str) -> subprocess.CompletedProcess[str]:
    with tempfile.NamedTemporaryFile("w", suffix=".md") as file:
        file.write(page)
        file.flush()
        result = subprocess.run(
            [sys.executable, recipes.__file__, *sys.argv[1:], *options, file.name],
            stdout=subprocess.PIPE, text=True)
    if result.returncode == fixture.SKIPPED:
        raise unittest.SkipTest(result.stdout)
    return result


class RecipesCheck(unittest.TestCase):
    def test_reports_exactly_the_wrong_lines(self) -> None:
        result = run(PAGE)
        self.assertEqual(result.returncode, 1)
        wrong = [str(n) for n, line in enumerate(PAGE.splitlines(), 1) if "WRONG" in line]
        self.assertEqual(re.findall(r"\.md:(\d+): ", result.stdout), wrong, result.stdout)
        self.assertIn("expected:\n    goodbye\n  actual:\n    hello\n", result.stdout)

    def test_prints_the_real_output(self) -> None:
        result = run("```console\n$ echo new\nold\n```\n", "--print")
        self.assertEqual(result.returncode, 0)
        self.assertIn("$ echo new\nnew\n", result.stdout)

    def test_a_checkout_has_its_files_and_no_variables(self) -> None:
        result = run(f"{recipes.CHECKOUT}\n```sh\ntest -f config/local.conf -a -d build/release\n"
                     'test -z "$KV739_CONFIG$PKG_CONFIG_PATH$LD_LIBRARY_PATH"\n```\n')
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_the_readme_runs_each_example(self) -> None:
        text = (fixture.ROOT / "README.md").read_text()
        commands = "\n".join(step.command for step in recipes.parse_page(text))
        for part in ("config/local.conf", "kv739_init", "kv739_put", "kv739_get", "kv739_die",
                     "kv739_start", "./example", "python3 jobs.py", "localhost:9090/metrics"):
            self.assertIn(part, commands)

    def test_what_may_differ(self) -> None:
        for expected, actual, same in [
            ("version 12,  0.5 s", "version 3456, 10 s\n\n", True),
            ("cluster c9129a3a64540ef0", "cluster 0ba4a3d241872e4f", True),
            ("496 B", "1.1 KiB", True),
            ("a ... d", "a b c d", True),
            ("a\n...\nd", "a\nb\nc\nd", True),
            ("a\n...\nd", "a\nd", True),
            ("a ... d", "a\nd", False),
            ("a", "a\nb", False),
            ("a\nb", "b\na", False),
            ("a.c", "abc", False),
            ("version 12", "version none", False),
            ("HTTP/1.1 200 ...", "HTTP/1.1 412 Precondition Failed", False),
            ("", "a warning", False),
        ]:
            with self.subTest(expected=expected, actual=actual):
                step = recipes.Step(1, "command", expected=expected.splitlines())
                self.assertEqual(recipes.matches(step, actual), same)

    def test_rejects_malformed_transcripts(self) -> None:
        for body in ("output without a command", "$ echo 'open"):
            with self.subTest(body), self.assertRaises(recipes.PageError):
                recipes.parse_page(f"```console\n{body}\n```\n")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
