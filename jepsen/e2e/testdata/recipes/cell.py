"""Runs a cell in a new kernel of Jupyter, and prints its result. Usage: cell.py ADDRESS TOKEN CODE."""

import json
import sys

import requests
import websocket
from jupyter_client.session import Session

address, token, code = sys.argv[1:]
login = {"Authorization": f"token {token}"}
kernel = requests.post(f"http://{address}/api/kernels", headers=login, timeout=120)
kernel.raise_for_status()
channels = websocket.create_connection(f"ws://{address}/api/kernels/{kernel.json()['id']}/channels", 120, header=login)
request = Session().msg("execute_request", {"code": code, "silent": False})
channels.send(json.dumps(request | {"channel": "shell"}, default=str))
while (reply := json.loads(channels.recv()))["msg_type"] not in ("execute_result", "error"):
    pass
print(reply["content"])
