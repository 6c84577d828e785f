#!/bin/sh
# Makes the certificates of this directory, which Go cannot make. Needs OpenSSL 3. Servers last 90 days, and authorities 900.
set -eu
cd "$(dirname "$0")"
keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT

# authority NAME COMMON_NAME OPTION...
authority() {
	name=$1 subject=$2
	shift 2
	openssl req -x509 -nodes -days 900 -subj "/CN=$subject" -keyout "$keys/$name" -out "$name.crt" "$@"
}

# server NAME AUTHORITY OPTION...
server() {
	name=$1 by=$2
	shift 2
	openssl req -x509 -nodes -days 90 -subj /CN=www -CA "$by.crt" -CAkey "$keys/$by" -keyout "$keys/$name" -out "$name.crt" \
		-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:www.example.com,IP:192.0.2.1 "$@"
	openssl verify -CAfile "$by.crt" "$name.crt"
}

authority ca-rsa rsa -newkey rsa:2048
authority ca-rsa-twin rsa -newkey rsa:2048
authority ca-pss pss -newkey rsa-pss
authority ca-ed448 ed448 -newkey ed448
authority ca-short short -newkey rsa:768
authority ca-brainpool brainpool -newkey ec -pkeyopt ec_paramgen_curve:brainpoolP256r1
server pss ca-rsa -newkey ed25519 -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max
server brainpool ca-rsa -newkey ec -pkeyopt ec_paramgen_curve:brainpoolP256r1
server negative ca-rsa -newkey ed25519 -set_serial -5
for by in pss ed448 short brainpool; do
	server "by-$by" "ca-$by" -newkey ed25519
done
