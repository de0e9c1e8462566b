// @ts-check
// For benches/compare.sh: writes a JWKS to a file, and prints RS256 tokens of one caller.
//
//   tests/callers/run.sh many-tokens.mjs JWKS COUNT

import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { SignJWT, exportJWK, generateKeyPair } from "jose";

const [path, count] = process.argv.slice(2);
const header = { alg: "RS256", kid: randomUUID() };
const { publicKey, privateKey } = await generateKeyPair(header.alg);
writeFileSync(path, JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), ...header }] }));

const claims = { iss: "https://id.test", aud: "payments", sub: "shop", scope: "charges refunds" };
const tokens = Array.from({ length: Number(count) }, () =>
  new SignJWT({ ...claims, jti: randomUUID() })
    .setProtectedHeader(header)
    .setIssuedAt()
    .setExpirationTime("1d")
    .sign(privateKey),
);
process.stdout.write(`${(await Promise.all(tokens)).join("\n")}\n`);
