"""Puts and gets a key over HTTP. The argument is the URL of a server."""

import sys
from urllib.request import Request, urlopen

url = sys.argv[1] + "/v1/kv/greeting"
urlopen(Request(url, b"hello from Python", method="PUT"))
print(urlopen(url).read().decode())
