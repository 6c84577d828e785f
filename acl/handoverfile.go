package acl

import (
	"errors"
	"fmt"
	"strings"

	"syncagent/internal/record"
)

// MaxHandoverFile bounds a HandoverFile, in bytes.
const MaxHandoverFile = maxChain

const handoverFileHead = "syncagent-handover 1"

// HandoverFile is a handover on its way from one admin to the next. It has no secret:
//
//	syncagent-handover 1
//	network ID
//	#handover TIME from KEY,... to KEY,... signed KEY:BASE64,...
//
// The signatures bind the handover to its network: see Admins.Cosign. The network line only allows a clearer error.
type HandoverFile struct {
	Network  record.NetworkID
	Handover Handover // with at least one signature
}

// Encode returns the text of the file.
func (f HandoverFile) Encode() []byte {
	return fmt.Appendf(nil, "%s\nnetwork %s\n%s\n", handoverFileHead, f.Network, f.Handover)
}

// ParseHandoverFile reads what Encode returns, even if a mail program has changed the white space. Its error quotes nothing, because the
// wrong file may be a key.
func ParseHandoverFile(text []byte) (f HandoverFile, err error) {
	rest, isHandover := strings.CutPrefix(strings.Join(strings.Fields(string(text)), " "), handoverFileHead+" network ")
	if !isHandover {
		return f, errors.New("it is not a handover")
	}
	network, line, _ := strings.Cut(rest, " ")
	f.Network, err = record.ParseNetworkID(network)
	h, ok := parseHandover(line)
	if err != nil || !ok {
		return HandoverFile{}, errors.New("the handover is damaged")
	}
	f.Handover = h
	return f, nil
}
