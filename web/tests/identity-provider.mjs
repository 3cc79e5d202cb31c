// An OpenID provider on loopback, for the tests of single sign-on. It signs in a preset user without asking.
// usage: node identity-provider.mjs PORT REDIRECT_URI CLIENT_SECRET
// GET /preset?user=NAME&fault=NAME chooses the next user, and how the next ID tokens are spoiled.
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import Provider from "oidc-provider";

const [port, redirectUri, secret] = process.argv.slice(2);
const newRsaKey = () => generateKeyPairSync("rsa", { modulusLength: 2048 });
const rsa = newRsaKey();
const ec = generateKeyPairSync("ec", { namedCurve: "P-256" });
const groups = { ada: ["staff", "storage-admins"], otto: ["staff", "on-call"], vera: ["staff"], nobody: ["guests"] };
let preset = { user: "ada" };

const provider = new Provider(`http://localhost:${port}`, {
  clients: [
    { client_id: "confidential", client_secret: secret },
    { client_id: "public", token_endpoint_auth_method: "none", id_token_signed_response_alg: "ES256" },
  ].map((client) => ({ ...client, redirect_uris: [redirectUri] })),
  jwks: { keys: [rsa, ec].map(({ privateKey }) => privateKey.export({ format: "jwk" })) },
  pkce: { required: () => true },
  cookies: { keys: [secret] },
  claims: { profile: ["preferred_username", "groups", "realm_access"] },
  features: { devInteractions: { enabled: false } },
  findAccount: (_, sub) => {
    const name = sub.replace("id-", "");
    const claims = { sub, preferred_username: name, groups: groups[name], realm_access: { roles: groups[name] } };
    return { accountId: sub, claims: () => claims };
  },
});

const encode = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const signedBy = (key) => (text) => sign("sha256", Buffer.from(text), key).toString("base64url");
const publicPem = rsa.publicKey.export({ type: "spki", format: "pem" });
const now = () => Math.floor(Date.now() / 1000);
const faults = {
  resigned: () => ({ claims: { groups: ["on-call"] } }), // valid: shows that the others fail for their one flaw
  expired: () => ({ claims: { exp: now() - 120 } }),
  no_expiry: () => ({ claims: { exp: undefined } }),
  premature: () => ({ claims: { nbf: now() + 600 } }),
  other_issuer: () => ({ claims: { iss: "https://other.example" } }),
  other_client: () => ({ claims: { aud: "public" } }),
  other_party: () => ({ claims: { aud: ["confidential", "public"], azp: "public" } }),
  other_nonce: () => ({ claims: { nonce: "earlier" } }),
  other_subject: () => ({ claims: { sub: "id-vera" } }),
  other_key: () => ({ signer: signedBy(newRsaKey().privateKey) }),
  altered: (signature) => ({ claims: { groups: ["storage-admins"] }, signer: () => signature }),
  unsigned: () => ({ header: { alg: "none" }, signer: () => "" }),
  symmetric: () => ({
    header: { alg: "HS256" },
    signer: (text) => createHmac("sha256", publicPem).update(text).digest("base64url"),
  }),
};

function spoil(token) {
  const parts = token.split(".");
  const [header, claims] = parts.slice(0, 2).map((part) => JSON.parse(Buffer.from(part, "base64url")));
  const fault = faults[preset.fault](parts[2]);
  const text = `${encode({ ...header, ...fault.header })}.${encode({ ...claims, ...fault.claims })}`;
  return `${text}.${(fault.signer ?? signedBy(rsa.privateKey))(text)}`;
}

async function signInPresetUser(context) {
  const { params } = await provider.interactionDetails(context.req, context.res);
  const accountId = `id-${preset.user}`;
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope("openid profile");
  const result = groups[preset.user]
    ? { login: { accountId }, consent: { grantId: await grant.save() } }
    : { error: "access_denied" };
  context.redirect(await provider.interactionResult(context.req, context.res, result));
}

provider.use(async (context, next) => {
  if (context.path === "/preset") context.body = preset = { ...context.query };
  else if (context.path.startsWith("/interaction/")) await signInPresetUser(context);
  else await next();
  if (preset.fault && context.body?.id_token) context.body.id_token = spoil(context.body.id_token);
});
provider.listen(Number(port), "127.0.0.1");
