package spec

import (
	"fmt"
	"strings"

	"syncagent/internal/filter"
)

// Limits of a setting.
const (
	maxWordBytes    = 4096     // of a name or path; Linux takes no longer path
	maxCommandBytes = 64 << 10 // of all its words
	maxListEntries  = 1000     // of waves and keys
)

// checkSize returns an error if a setting is too long.
func checkSize(s Setting) error {
	is := s.Tag.Get("is")
	switch value := s.value.Interface().(type) {
	case string:
		if is == "text" {
			return checkBytes(value, MaxRegistrationText)
		}
		return checkBytes(value, maxWordBytes)
	case []string:
		return checkListSize(is, value)
	}
	return nil
}

func checkListSize(is string, list []string) error {
	switch {
	case is == "pattern":
		return filter.CheckSize(list)
	case is == "command":
		return checkBytes(strings.Join(list, " "), maxCommandBytes)
	case len(list) > maxListEntries:
		return fmt.Errorf("%d entries, the limit is %d", len(list), maxListEntries)
	}
	for _, word := range list {
		if err := checkBytes(word, maxWordBytes); err != nil {
			return err
		}
	}
	return nil
}

func checkBytes(text string, most int) error {
	if len(text) > most {
		return fmt.Errorf("%d bytes, the limit is %d", len(text), most)
	}
	return nil
}
