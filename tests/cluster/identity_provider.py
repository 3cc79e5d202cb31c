"""npm's oidc-provider on loopback (web/tests/identity-provider.mjs), and the gateway options that use it."""
import shutil
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

from lib import ROOT, Skip, free_ports, kill_group, must, wait_for

SECRET = "a secret: with+characters/to escape%"


class IdentityProvider:
    def __init__(self, work: str, public_url: str) -> None:
        if not shutil.which("npm"):
            raise Skip("install npm")
        must([f"{ROOT}/tools/check-web", "--install"], 300)
        port = free_ports(1)[0]
        self.issuer, self.public_url = f"http://localhost:{port}", public_url
        self.secret_file = Path(work, "client-secret")
        self.secret_file.write_text(SECRET + "\n")
        command = ["node", f"{ROOT}/web/tests/identity-provider.mjs", str(port),
                   public_url + "api/v1/oidc/callback", SECRET]
        with open(Path(work, "identity-provider.log"), "a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, cwd=work, start_new_session=True)
        wait_for(lambda: self.preset("ada"), 90, "the identity provider")

    def preset(self, user: str, fault: str = "") -> bool:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            direct.open(f"{self.issuer}/preset?{urllib.parse.urlencode({'user': user, 'fault': fault})}", timeout=20)
        except OSError:
            return False
        return True

    def options(self, client: str = "confidential") -> list[str]:
        secret = ["--oidc-secret-file", str(self.secret_file)] if client == "confidential" else []
        return ["--public-url", self.public_url, "--oidc-issuer", self.issuer, "--oidc-client-id", client, *secret,
                "--oidc-admins", "storage-admins", "--oidc-operators", "on-call,other", "--oidc-viewers", "staff"]

    def stop(self) -> None:
        kill_group(self.process)
        self.process.wait(20)
