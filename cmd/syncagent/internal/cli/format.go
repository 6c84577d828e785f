package cli

import (
	"cmp"
	"strconv"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
)

// TimeOf returns the time of an HLC reading, or "-" if it is invalid.
func TimeOf(hlc string) string { return formatHLC(hlc, time.RFC3339) }

// ExactTimeOf is TimeOf with milliseconds.
func ExactTimeOf(hlc string) string { return formatHLC(hlc, withMillis) }

func formatHLC(hlc, layout string) string {
	h, err := record.ParseHLC(hlc)
	if err != nil {
		return "-"
	}
	return h.Time().UTC().Format(layout)
}

// ContentOf describes a version in one word: its size, deleted, not-arrived, erased or dropped.
func ContentOf(e *apiv1.Entry) string {
	switch {
	case e.GetAwaited():
		return "not-arrived"
	case e.GetErased():
		return "erased"
	case e.GetDropped():
		return "dropped"
	case e.GetDeleted() && e.GetExpires() != nil: // a delete has no expiry
		return "expired"
	case e.GetDeleted():
		return "deleted"
	}
	return strconv.FormatInt(e.GetSize(), 10)
}

// ShortVersion returns the beginning of a version, enough to tell the versions of one path apart.
func ShortVersion(v string) string { return v[:min(25, len(v))] }

// ByteCount formats a size for people. A negative size counts as zero.
func ByteCount(n int64) string { return api.ByteCount(uint64(max(0, n))) }

// OrDash returns s, or "-" for an empty cell of a table.
func OrDash(s string) string { return cmp.Or(s, "-") }

// Some names the first of a list, and counts the rest.
func Some(all []string) string { return printable.Some(all) }
