#!/usr/bin/python3
"""Retakes console.png for the README. Needs the packages chromium and chromium-driver, and a
cluster from ./run up, with kv739 on PATH and KV739_CONFIG set. It writes benchmark keys there
for five minutes."""

import base64
import json
import re
import subprocess
import time
from pathlib import Path
from typing import Any
from urllib.request import urlopen

BROWSER = {"args": ["--headless=new", "--no-sandbox", "--disable-dev-shm-usage",
                    "--hide-scrollbars", "--window-size=1280,895"]}


def call(url: str, body: object = None) -> Any:
    with urlopen(url, None if body is None else json.dumps(body).encode()) as response:
        return json.load(response)["value"]


with subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True) as driver:
    assert driver.stdout
    ports = (re.search(r"successfully on port (\d+)", line) for line in driver.stdout)
    base = f"http://localhost:{next(filter(None, ports))[1]}"
    try:
        created = call(f"{base}/session",
                       {"capabilities": {"alwaysMatch": {"goog:chromeOptions": BROWSER}}})
        session = f"{base}/session/{created['sessionId']}"
        call(f"{session}/timeouts", {"implicit": 60_000})
        # Fills the plots' shortest time range.
        with subprocess.Popen(["kv739", "bench", "--rate", "300", "--seconds", "330"]) as bench:
            time.sleep(290)
            call(f"{session}/url", {"url": "http://localhost:8080/#/overview?minutes=5"})
            for selector in ("#headline.good", ".plot .line"):
                call(f"{session}/element", {"using": "css selector", "value": selector})
            bench.terminate()
        picture = base64.b64decode(call(f"{session}/screenshot"))
        Path(__file__).with_name("console.png").write_bytes(picture)
    finally:
        call(f"{base}/shutdown")
