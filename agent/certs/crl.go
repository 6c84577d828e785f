package certs

import (
	"encoding/asn1"
	"time"
)

// crls has the newest certificate revocation list of each issuer in a file. A server needs all of them.
type crls map[string]crl

// crl is the beginning of a TBSCertList of RFC 5280. x509.ParseRevocationList refuses version 1, which `openssl ca` still writes.
type crl struct {
	Version           int `asn1:"optional"`
	Signature, Issuer asn1.RawValue
	ThisUpdate        time.Time
	NextUpdate        time.Time `asn1:"optional"`
}

// with returns the lists with one more, unless that cannot be read or never expires.
func (all crls) with(der []byte) crls {
	var signed struct{ List crl }
	if _, err := asn1.Unmarshal(der, &signed); err != nil || signed.List.NextUpdate.IsZero() {
		return all
	}
	if all == nil {
		all = crls{}
	}
	list, issuer := signed.List, string(signed.List.Issuer.Bytes)
	if list.NextUpdate.After(all[issuer].NextUpdate) {
		all[issuer] = crl{ThisUpdate: list.ThisUpdate, NextUpdate: list.NextUpdate} // the other fields would keep der in memory
	}
	return all
}

// due returns the first end of a list that is in the last tenth of its life, or past it; zero: none is.
func (all crls) due(now time.Time) (end time.Time) {
	for _, list := range all {
		late := list.NextUpdate.Add(-list.NextUpdate.Sub(list.ThisUpdate) / 10)
		if now.After(late) && (end.IsZero() || list.NextUpdate.Before(end)) {
			end = list.NextUpdate
		}
	}
	return end
}
