"""Single sign-on against a real OpenID provider: roles from claims; expired, forged and foreign tokens are refused."""
import http.cookiejar
import json
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from gateway import Gateway
from identity_provider import IdentityProvider
from lib import Playground, check

SCENARIO = {"area": "admin", "limit": 400, "gate": True}
REFUSALS = {
    "expired": "has expired", "no_expiry": "has expired", "premature": "not valid yet",
    "other_issuer": "another issuer", "other_client": "another client", "other_party": "another client",
    "other_nonce": "another sign-in", "other_subject": "another user", "other_key": "invalid signature",
    "altered": "invalid signature", "unsigned": "unsupported algorithm", "symmetric": "unsupported algorithm",
}


class StopAtCallback(urllib.request.HTTPRedirectHandler):
    def redirect_request(self, *arguments: Any) -> urllib.request.Request | None:
        return None if "/oidc/callback" in arguments[-1].split("?")[0] else super().redirect_request(*arguments)


class Browser:
    def __init__(self, web: Gateway) -> None:
        self.api = web.url + "api/v1"
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=web.trust), StopAtCallback,
            urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()))

    def get(self, url: str) -> tuple[int, str]:
        """The status, and the text or the redirect's target."""
        try:
            response = self.opener.open(url, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        return response.status, response.headers.get("Location") or response.read().decode()

    def authorize(self) -> str:
        status, callback = self.get(self.api + "/oidc/login")
        check(status == 303, f"the provider does not send the browser back: {status} {callback}")
        return callback

    def user(self) -> dict[str, str] | None:
        status, text = self.get(self.api + "/session")
        return json.loads(text) if status == 200 else None

    def expect_user(self, name: str, role: str) -> None:
        status, text = self.get(self.authorize())
        check(self.user() == {"name": f"oidc:{name}", "role": role}, f"{name} is {self.user()}: {status} {text[:300]}")

    def expect_refusal(self, url: str, reason: str, expected: int = 403) -> None:
        status, text = self.get(url)
        check(status == expected and reason in text, f"instead of '{reason}': {status} {text[:300]}")
        check(self.user() is None, f"there is a session in spite of '{reason}'")


def roles(web: Gateway, provider: IdentityProvider) -> None:
    for name, role in (("ada", "admin"), ("otto", "operator"), ("vera", "viewer")):
        provider.preset(name)
        browser = Browser(web)
        browser.expect_user(name, role)
        check(browser.get(browser.api + "/audit")[0] == (200 if role == "admin" else 403), f"{role} and the audit log")
    for name, reason in (("stranger", "access_denied"), ("nobody", "has no role")):
        provider.preset(name)
        browser = Browser(web)
        browser.expect_refusal(browser.authorize(), reason)
    records = [(each["user"], each["outcome"], each["arguments"])
               for each in web.sign_in().api("GET", "/audit?q=oidc:&limit=2")["items"]]
    check(records == [("oidc:nobody", "denied", {"subject": "id-nobody", "role": "none"}),
                      ("oidc:vera", "done", {"subject": "id-vera", "role": "viewer"})], f"the audit log has {records}")


def bad_tokens(web: Gateway, provider: IdentityProvider) -> None:
    provider.preset("ada", "resigned")
    Browser(web).expect_user("id-ada", "operator")
    for fault, reason in REFUSALS.items():
        provider.preset("ada", fault)
        browser = Browser(web)
        browser.expect_refusal(browser.authorize(), reason)


def callbacks_of_other_browsers(web: Gateway, provider: IdentityProvider) -> None:
    provider.preset("ada")
    first, second = Browser(web), Browser(web)
    callback = first.authorize()
    second.expect_refusal(callback, "did not start this sign-in")
    own = second.authorize()
    second.expect_refusal(callback, "did not start this sign-in")
    code = next(part for part in callback.split("?")[1].split("&") if part.startswith("code="))
    state = next(part for part in own.split("?")[1].split("&") if part.startswith("state="))
    second.expect_refusal(f"{second.api}/oidc/callback?{code}&{state}", "invalid_grant")  # PKCE


def bad_options(web: Gateway, provider: IdentityProvider) -> None:
    for name, value, message in (("--oidc-issuer", "http://idp.example", "https://"),
                                 ("--public-url", "gateway", "--public-url"),
                                 ("--oidc-secret-file", str(Path(web.state, "missing")), "missing")):
        options = provider.options()
        options[options.index(name) + 1] = value
        done = web.command("web", "--state", web.state, "--listen", f"127.0.0.1:{web.port}", *options)
        check(done.code == 1 and message in done.err, f"{name} {value}: {done.code} {done.err}")


def run(context: Any) -> str:
    pg = Playground(context.work, nodes=1, size="1GiB", mount=False).up()
    web = Gateway(pg)
    check(web.api("GET", "/session/methods") == {"oidc": False}, "single sign-on is offered without a provider")
    provider = IdentityProvider(context.work, web.url)
    web.restart(*provider.options())
    check(web.api("GET", "/session/methods") == {"oidc": True}, "single sign-on is not offered")
    for part in (roles, bad_tokens, callbacks_of_other_browsers, bad_options):
        part(web, provider)
    web.restart(*provider.options("public"), "--oidc-role-claim", "realm_access.roles")
    pg.kill(1)
    provider.preset("otto")
    Browser(web).expect_user("otto", "operator")
    provider.stop()
    Browser(web).expect_refusal(web.url + "api/v1/oidc/login", "cannot reach the identity provider", 503)
    web.sign_in()
    pg.destroy()
    return f"{len(REFUSALS)} bad tokens refused"
