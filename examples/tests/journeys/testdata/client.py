"""Does what "calls http URL" does, with a session of requests."""
import datetime
import json
import select
import sys

import requests


def now() -> str:
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


session = requests.Session()
while True:
    result = {"URL": sys.argv[1], "Start": now()}
    try:
        response = session.get(sys.argv[1], timeout=2)
        response.raise_for_status()
        result["Server"] = response.text
    except requests.RequestException as error:
        result["Error"] = str(error)
    result["End"] = now()
    print(json.dumps(result), flush=True)
    if select.select([sys.stdin], [], [], 0.5)[0]:
        break
