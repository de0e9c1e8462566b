#!/usr/bin/env bash
# Starts two gateways with the file that `init` writes for JWT callers and receipts, and kills one in a payment.
#
# jwt_and_receipts.rs runs it in an empty folder, and sets LEDGER and STORE. It uses ports from 8700 to 8722.

oncegate demo --api 127.0.0.1:8700 --listen 127.0.0.1:8701 --admin 127.0.0.1:8702 >demo.log 2>&1 &
demo=$!

base64url() { basenc --base64url --wrap 0 | tr -d =; }
openssl genrsa -out issuer.pem 2048
modulus=$(openssl rsa -in issuer.pem -noout -modulus | cut -d = -f 2 | basenc --base16 --decode | base64url)
echo "{\"keys\": [{\"kty\": \"RSA\", \"e\": \"AQAB\", \"n\": \"$modulus\"}]}" >jwks.json

# token CALLER: prints a new JWT.
token() {
  local claims signed
  claims="{\"iss\": \"shop\", \"aud\": \"payments\", \"sub\": \"$1\", \"jti\": \"$RANDOM\", \"exp\": $((EPOCHSECONDS + 600))}"
  signed="$(printf '{"alg": "RS256"}' | base64url).$(printf %s "$claims" | base64url)"
  echo "$signed.$(printf %s "$signed" | openssl dgst -sha256 -sign issuer.pem | base64url)"
}

# pay PORT KEY AMOUNT [OPTIONS OF CURL]: each call has a new token.
pay() {
  curl -si "http://127.0.0.1:$1/v1/transfers" -H 'Host: api.example.com' -H "Authorization: Bearer $(token shop-1)" \
    -H "Idempotency-Key: $2" -H 'Content-Type: application/json' -d "{\"amount\": $3, \"currency\": \"eur\"}" "${@:4}"
}

oncegate init --ledger "$LEDGER" --store "$STORE" \
  --upstream http://127.0.0.1:8700 --health /executions --path /v1/transfers --receipts \
  --issuer shop --audience payments --jwks "$PWD/jwks.json" --caller claim:sub
id=$(oncegate ledger init --config oncegate.yaml)
sed -i "s/# id: ID/id: $id/" oncegate.yaml
oncegate check --config oncegate.yaml

LISTEN=127.0.0.1:8711 ADMIN=127.0.0.1:8721 oncegate serve --config oncegate.yaml 2>one.log &
one=$!
LISTEN=127.0.0.1:8712 ADMIN=127.0.0.1:8722 oncegate serve --config oncegate.yaml 2>two.log &
two=$!
for port in 8721 8722; do
  curl -fs --retry 30 --retry-delay 1 --retry-all-errors "http://127.0.0.1:$port/readyz"
done

pay 8711 order-1 1999
pay 8712 order-1 1999

# The API commits this transfer, and then waits for three seconds.
pay 8711 order-2 500 -H 'X-Demo: slow' &
until curl -s http://127.0.0.1:8700/v1/transfers | grep -q 'amount 500'; do sleep 0.1; done
kill -9 "$one"
until pay 8712 order-2 500 --fail; do sleep 1; done

curl -s http://127.0.0.1:8700/v1/transfers
kill "$two" "$demo"
