package gates

import (
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// The mirrors and gates of a host know a renewed value by the first version that the host saw, see package staging. Other hosts and
// --wait know it by other versions. These functions translate where a version enters or leaves.

// forOtherHosts returns values with their last renewals, by which other hosts know them, and with the hashes of their contents.
func (n *waveNetwork) forOtherHosts(values []*apiv1.WaitingValue) (sent []*apiv1.WaitingValue) {
	last := func(path, text string) (string, []byte) {
		v, _, _ := record.ParseVersion(text) // empty is none
		v, content := n.Store.LastVersion(path, v)
		if content == (record.ID{}) {
			return text, nil
		}
		return v.String(), content[:]
	}
	for _, v := range values {
		out := &apiv1.WaitingValue{Path: v.GetPath(), Command: v.GetCommand()}
		out.Version, out.Content = last(v.GetPath(), v.GetVersion())
		out.Had, _ = last(v.GetPath(), v.GetHad())
		sent = append(sent, out)
	}
	return sent
}

// fromOtherHost undoes forOtherHosts, in place. It leaves an invalid version as it is.
func (n *waveNetwork) fromOtherHost(values []*apiv1.WaitingValue) {
	for _, value := range values {
		var content record.ID
		copy(content[:], value.GetContent())
		if v, _, err := record.ParseVersion(value.GetVersion()); err == nil {
			value.Version = n.Store.FirstVersion(value.GetPath(), v, content).String()
		}
	}
}
