//go:build linux && !client

package datacmd

import (
	"syncagent/agent/api"
	"syncagent/agent/backup"
	"syncagent/cmd/syncagent/internal/cli"
)

// expectedNamed is how many values are named that have expired, and how many that this host may not read. There may be very many.
const expectedNamed = 20

// reportOmitted names the values that a backup does not give back. It returns an error if one is missing for another reason than
// expiry or rights.
func reportOmitted(env *cli.Env, all []backup.Omission) error {
	faults := int64(0)
	expected := make(map[string]int) // by reason
	var tooMany []string
	for _, o := range all {
		if !o.Expected() {
			faults += max(o.Count, 1)
			warnLeftOut(env, o.Name(), o.Why())
			continue
		}
		expected[o.Why()]++
		switch n := expected[o.Why()]; {
		case n <= expectedNamed:
			env.Note("left out %s: %s", o.Name(), o.Why())
		case n == expectedNamed+1:
			tooMany = append(tooMany, o.Why())
		}
	}
	for _, why := range tooMany {
		env.Note("left out %d more, each because %s", expected[why]-expectedNamed, why)
	}
	if faults == 0 {
		return nil
	}
	return api.Errorf("partly", "%d of the values that the agent showed cannot be restored from this backup", faults).
		WithHint("they are listed above, and all others can; another backup may have them")
}

// omissionJSON is a value that is left out.
type omissionJSON struct {
	Path   string `json:"path,omitempty"`
	Reason string `json:"reason"`
	Older  bool   `json:"shows_older,omitempty"`
	Beside string `json:"written_with,omitempty"`
	Count  int64  `json:"count,omitempty"`
}

func omittedJSON(all []backup.Omission) []omissionJSON {
	out := make([]omissionJSON, len(all))
	for i, o := range all {
		out[i] = omissionJSON{o.Path, string(o.Reason), o.Older, o.Beside, o.Count}
	}
	return out
}
