//go:build linux && !client

package services

import (
	"cmp"
	"encoding/json"
	"fmt"

	"syncagent/agent/config"
	"syncagent/agent/services/unit"
)

// recorded is a Definition as the memory has it.
type recorded struct {
	unit.Service
	Settings string            `json:",omitempty"` // as the file of the service has them
	Flags    map[string]string `json:",omitempty"` // in place of Settings, from 0.9.0
}

// MarshalJSON implements json.Marshaler.
func (d Definition) MarshalJSON() ([]byte, error) {
	return json.Marshal(recorded{Service: d.Service, Settings: string(config.Service{Entry: d.Entry}.Render())})
}

// UnmarshalJSON implements json.Unmarshaler. It checks nothing: a later release may refuse what a service runs with.
func (d *Definition) UnmarshalJSON(text []byte) error {
	var r recorded
	if err := json.Unmarshal(text, &r); err != nil {
		return err
	}
	*d = Definition{Service: r.Service, Entry: r.NewEntry()}
	if r.Settings == "" {
		_, err := unit.SetFlags(d.Entry, r.Flags)
		return err
	}
	s, err := config.ParseService(d.Unit(), []byte(r.Settings))
	if unit.Of(d.Name, s.Entry).Kind != d.Kind {
		return cmp.Or(err, fmt.Errorf("%s has settings of another kind", d.Unit()))
	}
	d.Entry = s.Entry
	return nil
}
