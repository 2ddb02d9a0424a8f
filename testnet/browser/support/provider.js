// An OpenID Connect provider on loopback, with one page that lets the person continue or cancel.

import { generateKeyPairSync, sign } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";

const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");

/** Passes `use` the provider. Its `person` holds the claims for the next sign-in. */
export async function withProvider(use) {
  const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = { issuer, person: {} };
  let nonce;
  let scope;

  const documents = {
    "/.well-known/openid-configuration": () => ({
      issuer,
      authorization_endpoint: `${issuer}/authorize`,
      token_endpoint: `${issuer}/token`,
      jwks_uri: `${issuer}/keys`,
      scopes_supported: ["openid", "groups", "offline_access"],
    }),
    "/keys": () => ({ keys: [publicKey.export({ format: "jwk" })] }),
    "/token"() {
      const exp = Math.round(Date.now() / 1000) + 600;
      const claims = { iss: issuer, aud: "shoal", exp, nonce, ...provider.person };
      if (!scope.includes("groups")) delete claims.groups;
      const message = `${encode({ alg: "RS256" })}.${encode(claims)}`;
      const signature = sign("sha256", Buffer.from(message), privateKey);
      return { id_token: `${message}.${signature.toString("base64url")}` };
    },
  };
  server.on("request", (request, response) => {
    const { pathname, searchParams } = new URL(request.url, issuer);
    if (pathname !== "/authorize") return response.end(JSON.stringify(documents[pathname]?.()));
    nonce = searchParams.get("nonce");
    const back = `${searchParams.get("redirect_uri")}?state=${searchParams.get("state")}`;
    scope = searchParams.get("scope");
    // The provider advertises this scope, but refuses it without sending the browser back.
    if (scope.includes("offline_access")) return response.writeHead(400).end("Invalid scope");
    response.setHeader("Content-Type", "text/html");
    response.end(
      `<a href="${back}&code=1">Allow</a> <a href="${back}&error=access_denied">Deny</a>`,
    );
  });
  try {
    await use(provider);
  } finally {
    server.close();
    server.closeAllConnections();
  }
}
