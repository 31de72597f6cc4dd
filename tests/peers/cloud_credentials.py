"""Checks that Navarch calls AWS as the same identity as botocore, and Google as the identity of its credentials file.

    NAVARCH=target/debug/navarch target/peers/bin/python tests/peers/cloud_credentials.py
"""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from cloud_mock import Answer, Mock, Request
from programs import PROGRAM, Programs, free_port, wait_for

EXPIRY = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))
START_URL = "https://sso.example/start"
BOTOCORE = "import sys, boto3; boto3.Session(profile_name=sys.argv[1] or None).client('ec2').describe_instances()"


def signer(request: Request) -> str:
    found = re.search(r"Credential=(\w+)/", request.headers.get("authorization", ""))
    return found[1] if found else ""


def aws(request: Request) -> Answer:
    """Issues keys whose IDs say how they were obtained."""
    fields, action = request.fields, request.fields.get("Action", "")
    if request.path == "/latest/api/token":
        return 200, "token"
    if request.path.endswith("/security-credentials/"):
        return 200, "role"
    if request.path.endswith(("/container", "/security-credentials/role")):
        key = "CONTAINER" if request.headers.get("authorization") == "pod-token" else "INSTANCE"
        return 200, json.dumps({"AccessKeyId": key, "SecretAccessKey": "s", "Token": "t", "Expiration": EXPIRY})
    if request.path == "/federation/credentials":
        key = f"SSO_{fields['role_name']}_{request.headers['x-amz-sso_bearer_token']}"
        expiry = int(time.time() + 3600) * 1000
        return 200, json.dumps({"roleCredentials": {"accessKeyId": key, "secretAccessKey": "s", "sessionToken": "t", "expiration": expiry}})
    result = ""
    if action.startswith("AssumeRole"):
        key = f"{fields['RoleArn'].split('/')[-1]}_BY_{signer(request) or fields['WebIdentityToken']}{fields.get('ExternalId', '')}"
        result = (
            f"<Credentials><AccessKeyId>{key}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
            f"<Expiration>{EXPIRY}</Expiration></Credentials><AssumedRoleUser><Arn>arn:aws:sts::222222222222:assumed-role/r/s</Arn>"
            "<AssumedRoleId>id:s</AssumedRoleId></AssumedRoleUser>"
        )
    elif action == "GetCallerIdentity":
        result = f"<Account>222222222222</Account><Arn>{signer(request)}</Arn>"
    return 200, f"<{action}Response><{action}Result>{result}</{action}Result></{action}Response>"


def key(name: str) -> str:
    return f"aws_access_key_id = {name}\naws_secret_access_key = s\n"


def role(name: str) -> str:
    return f"role_arn = arn:aws:iam::222222222222:role/{name}\n"


def aws_setups(folder: pathlib.Path, url: str) -> list[tuple[str, str, str, str, dict[str, str]]]:
    """Returns the expected key, the provider's `profile`, the two files and the environment of each set-up."""
    (folder / "web").write_text("TOKEN")
    (folder / "pod").write_text("pod-token")
    (folder / "key.json").write_text(json.dumps({"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "s"}))
    variables = {"AWS_ACCESS_KEY_ID": "VARIABLE", "AWS_SECRET_ACCESS_KEY": "s"}
    web = {"AWS_ROLE_ARN": "arn:aws:iam::222222222222:role/POD", "AWS_WEB_IDENTITY_TOKEN_FILE": f"{folder}/web"}
    pod = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{url}/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": f"{folder}/pod"}
    user, chosen = f"[default]\n{key('USER')}", {"AWS_PROFILE": "p"}
    by_user = f"[profile p]\n{role('A')}source_profile = default\n"
    process = f"[default]\ncredential_process = cat {folder}/key.json\n"
    sso, portal = "sso_account_id = 222222222222\nsso_role_name = R\n", f"sso_start_url = {START_URL}\nsso_region = us-east-1\n"
    return [
        ("VARIABLE", "", user, by_user, variables | chosen),
        ("USER", "", user, "", pod),
        ("CONFIG", "", "", f"[default]\n{key('CONFIG')}", {}),
        ("A_BY_USER", "", user, by_user, web | chosen),
        ("A_BY_OWN", "", f"[p]\n{key('OWN')}", f"[profile p]\n{role('A')}source_profile = p\n", chosen),
        ("B_BY_A_BY_USER_ID", "q", user, f"{by_user}[profile q]\n{role('B')}source_profile = p\nexternal_id = _ID\n", variables),
        ("A_BY_VARIABLE", "p", "", f"[profile p]\n{role('A')}credential_source = Environment\n", variables),
        ("A_BY_CONTAINER", "", "", f"[default]\n{role('A')}credential_source = EcsContainer\n", pod),
        ("A_BY_INSTANCE", "p", "", f"[profile p]\n{role('A')}credential_source = Ec2InstanceMetadata\n", {}),
        ("POD_BY_TOKEN", "", user, "", web),
        ("A_BY_TOKEN", "", "", f"[default]\n{role('A')}web_identity_token_file = {folder}/web\n", {}),
        ("CONTAINER", "", "", "[default]\nregion = us-east-1\n", pod),
        ("PROCESS", "", "", process + key("CONFIG"), {}),
        ("USER", "", user, process, {}),
        ("SSO_R_LEGACY", "", "", f"[default]\n{sso}{portal}", {}),
        ("SSO_R_SESSION", "", "", f"[default]\n{sso}sso_session = s\n[sso-session s]\n{portal}", {}),
    ]


def check_provider(folder: pathlib.Path, provider: str, environment: dict[str, str]) -> dict[str, str]:
    """Runs `provider check` on a new replica, and returns the text of each check."""
    address, programs = f"127.0.0.1:{free_port()}", Programs(folder)
    cluster = f"{{replica: r1, peer_address: '127.0.0.1:{free_port()}', data_dir: data}}"
    (folder / "r1.yaml").write_text(f"server: {{address: '{address}'}}\ncluster: {cluster}\nproviders: {{c: {{{provider}}}}}\n")
    programs.start("replica", [PROGRAM, "server", "--config", str(folder / "r1.yaml"), "--bootstrap"], **environment)

    def checks() -> dict[str, str]:
        command = [PROGRAM, "--server", address, "-o", "json", "provider", "check", "c"]
        listed = json.loads(subprocess.run(command, capture_output=True, text=True, check=False).stdout or "[]")
        return {one["topic"]: one["text"] for one in listed if "there is no provider" not in one["text"]}

    with programs:
        return dict(wait_for("the provider", checks))


def home(folder: pathlib.Path, files: dict[str, str]) -> pathlib.Path:
    made = pathlib.Path(tempfile.mkdtemp(dir=folder))
    for name, text in files.items():
        (made / name).parent.mkdir(parents=True, exist_ok=True)
        (made / name).write_text(text)
    return made


def navarch_and_botocore_choose_the_same_identity(folder: pathlib.Path) -> None:
    mock = Mock(aws)
    tokens = {
        f".aws/sso/cache/{hashlib.sha1(name.encode()).hexdigest()}.json": json.dumps({"accessToken": token, "expiresAt": EXPIRY})
        for name, token in ((START_URL, "LEGACY"), ("s", "SESSION"))
    }
    for expected, profile, credentials, config, variables in aws_setups(folder, mock.url):
        made = home(folder, {".aws/credentials": credentials, ".aws/config": config, **tokens})
        environment = variables | {"HOME": str(made), "AWS_DEFAULT_REGION": "us-east-1", "AWS_ENDPOINT_URL": mock.url}
        environment |= {"AWS_EC2_METADATA_SERVICE_ENDPOINT": mock.url, "HTTPS_PROXY": mock.url}
        subprocess.run([sys.executable, "-c", BOTOCORE, profile], env=os.environ | environment, check=True)
        theirs = signer(mock.requests[-1])
        mock.requests.clear()
        provider = f"type: aws, url: '{mock.url}', proxy: '{mock.url}', profile: '{profile}'"
        if "Ec2InstanceMetadata" in config:
            provider += f", credentials: instance, metadata_url: '{mock.url}'"
        checks = check_provider(made, provider, environment)
        calls = [one for one in mock.requests if one.fields.get("Action", "").startswith("Describe")]
        assert {signer(one) for one in calls} == {theirs} == {expected}, (expected, theirs, checks)
        assert checks["identity"] == f"account 222222222222, as {expected}", checks
        for one in mock.requests:
            is_local = one.path.startswith(("/latest/", "/container"))
            assert one.target.startswith("http://") != is_local, f"only local services bypass the proxy: {one.target}"
            assert "INSTANCE" in expected or not one.path.startswith("/latest/"), "the metadata service was asked"


def google(request: Request) -> Answer:
    bearer = request.headers.get("authorization", "").removeprefix("Bearer ")
    if request.path == "/token":
        fields = request.fields or json.loads(request.body)
        token = fields.get("subject_token") or fields["refresh_token"]
        issued = "urn:ietf:params:oauth:token-type:access_token"
        return 200, json.dumps({"access_token": token, "expires_in": 3600, "token_type": "Bearer", "issued_token_type": issued})
    if request.path.endswith(":generateAccessToken"):
        return 200, json.dumps({"accessToken": f"ACCOUNT_BY_{bearer}", "expireTime": EXPIRY})
    return 200, "{}"


def google_is_called_as_the_identity_of_the_default_file(folder: pathlib.Path) -> None:
    mock = Mock(google)
    (folder / "subject").write_text("SUBJECT")
    user = {"type": "authorized_user", "client_id": "c", "client_secret": "s", "refresh_token": "USER", "token_uri": f"{mock.url}/token"}
    account = {"service_account_impersonation_url": f"{mock.url}/v1/projects/-/serviceAccounts/a@p.example:generateAccessToken"}
    federated = {
        "type": "external_account",
        "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/w/providers/x",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": f"{mock.url}/token",
        "credential_source": {"file": f"{folder}/subject"},
    }
    on_aws = federated | {"credential_source": {"environment_id": "aws1", "url": f"{mock.url}/latest/meta-data"}}
    for file, token, topic, shown in [
        (user, "USER", "identity", "signed in with gcloud"),
        (federated, "SUBJECT", "identity", "a federated identity"),
        (federated | account, "ACCOUNT_BY_SUBJECT", "identity", "project p, as a@p.example"),
        ({"type": "impersonated_service_account", "source_credentials": user} | account, "ACCOUNT_BY_USER", "identity", "a@p.example"),
        (on_aws, None, "configuration", "set `credentials: instance`"),
    ]:
        mock.requests.clear()
        made = home(folder, {".config/gcloud/application_default_credentials.json": json.dumps(file)})
        checks = check_provider(made, f"type: gcp, project: p, url: '{mock.url}'", {"HOME": str(made), "HTTPS_PROXY": mock.url})
        used = {one.headers["authorization"] for one in mock.requests if one.path.startswith("/compute/")}
        assert used == ({f"Bearer {token}"} if token else set()) and shown in checks[topic], (token, used, checks)
        assert token or not mock.requests


def main() -> None:
    for name in list(os.environ):
        if name.startswith(("AWS_", "GOOGLE_", "CLOUDSDK_")) or name.lower().endswith("_proxy"):
            del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="navarch-credentials-") as folder:
        for check in (navarch_and_botocore_choose_the_same_identity, google_is_called_as_the_identity_of_the_default_file):
            check(pathlib.Path(folder))
            print(f"{check.__name__.replace('_', ' ')}: ok", flush=True)


if __name__ == "__main__":
    main()
