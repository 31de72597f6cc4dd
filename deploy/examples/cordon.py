"""Cordons a node through the JSON API, and prints its status.

    NAVARCH_SERVER=http://127.0.0.1:50051 python3 cordon.py NODE REASON
"""

import json
import os
import ssl
import sys
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any


def call(method: str, **fields: Any) -> Any:
    server = os.environ["NAVARCH_SERVER"].split(",")[0]
    if "://" not in server:
        is_local = server.rpartition(":")[0] in ("localhost", "127.0.0.1", "[::1]")
        server = f"{'http' if is_local else 'https'}://{server}"
    url = f"{server}/navarch.{method}"
    token_file = os.environ.get("NAVARCH_TOKEN_FILE")
    token = Path(token_file).read_text().strip() if token_file else os.environ.get("NAVARCH_AUTH_TOKEN", "")
    request = urllib.request.Request(url, json.dumps(fields).encode(), {"content-type": "application/json", "authorization": f"Bearer {token}"})
    tls = ssl.create_default_context(cafile=os.environ.get("NAVARCH_CA_FILE"))
    try:
        with urllib.request.urlopen(request, timeout=35, context=tls) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        sys.exit(json.load(error)["message"])


if len(sys.argv) != 3:
    sys.exit(__doc__)
node, reason = sys.argv[1:]
call("ControlPlaneService/IssueCommand", nodeId=node, commandType="NODE_COMMAND_TYPE_CORDON", parameters={"reason": reason})
print(call("ControlPlaneService/GetNode", nodeId=node)["node"]["status"])
