package layout

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
)

const (
	// MarkerComment begins the marker's only line, so that programs which read every file of a directory, as logrotate does, skip it.
	MarkerComment = "# "
	// MaxMarker is how much of a marker every release reads.
	MaxMarker = 4096
)

// IsMarker reports whether a name on disk is that of a marker, of a directory or of one file.
func IsMarker(entry string) bool {
	return strings.HasPrefix(entry, OwnPrefix) && strings.HasSuffix(entry, strings.TrimPrefix(Marker, OwnPrefix))
}

// NextDirOf returns the name that NextDir has on disk for the mirror of a marker.
func NextDirOf(marker string) string {
	return strings.TrimSuffix(marker, strings.TrimPrefix(Marker, OwnPrefix)) + strings.TrimPrefix(NextDir, OwnPrefix)
}

// Tenure is the part of a marker that concerns the mirrors around it. Package rootdir has the rest.
type Tenure struct {
	// Released says that the mirror has ended for good. The marker only keeps its files from being published.
	Released bool `json:"released,omitempty"`
}

// IsReleased reports whether the content of a marker says so.
func IsReleased(marker io.Reader) bool {
	text, err := io.ReadAll(io.LimitReader(marker, MaxMarker))
	var t Tenure
	return err == nil && json.Unmarshal(bytes.TrimPrefix(text, []byte(MarkerComment)), &t) == nil && t.Released
}
