package mirrors

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"syncagent/internal/sys/atomicfile"
)

// readJSON reads a file of the agent into v. A file that is missing leaves v as it is.
func readJSON[T any](file string, v *T) error {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

// writeJSON replaces a file of the agent.
func writeJSON[T any](file string, v T) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, text, 0o600)
}
