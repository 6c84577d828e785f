package convert

import (
	"os"
	"time"

	"golang.org/x/sys/unix"

	apiv1 "syncagent/agent/api/v1"
)

// An export records when a value expires, so that an import does not make a temporary value permanent. JSON lines have a field for that,
// and directories and tar files also have an expiryList.
const (
	expiryAttribute = "user.syncagent.expires"          // the extended attribute of a file
	expiryRecord    = "SCHILY.xattr." + expiryAttribute // the same in a tar file; GNU tar would warn of a record of our own
	expiryComment   = "# syncagent: expires "           // in an env file, on the line before the variable
)

// expiryOf returns the expiry of a value as an export records it, and "" for never.
func expiryOf(e *apiv1.Entry) string {
	if e.GetExpires() == nil {
		return ""
	}
	return e.GetExpires().AsTime().Format(time.RFC3339Nano)
}

// ParseExpiry reads the time at which a value expires.
func ParseExpiry(text string) (time.Time, error) {
	expires, err := time.Parse(time.RFC3339Nano, text)
	if err != nil || expires.IsZero() {
		return expires, errorf("its expiry is not a time such as 2030-01-31T12:00:00Z")
	}
	return expires, nil
}

// Expired is the Value.Remark of a value whose expiry has passed.
var Expired = Remark{One: "value that has expired", Many: "values that have expired"}

// setExpiry gives v the expiry that an export has recorded, unless that is empty.
func (v *Value) setExpiry(text string) {
	if text == "" {
		return
	}
	v.Expires, v.LeftOut = ParseExpiry(text)
	if v.LeftOut == nil && !v.Expires.After(time.Now()) {
		v.Remark = Expired
	}
}

// recordExpiry attaches the expiry of a value to its file, if the file system can do that. So a file keeps it when it is renamed, or
// moved away from its expiryList.
func recordExpiry(f *os.File, e *apiv1.Entry) {
	if e.GetExpires() != nil {
		_ = unix.Fsetxattr(int(f.Fd()), expiryAttribute, []byte(expiryOf(e)), 0) // the list has it in any case
	}
}

// recordedExpiry returns what recordExpiry has attached to a file, or "".
func recordedExpiry(f *os.File) string {
	var text [64]byte
	n, err := unix.Fgetxattr(int(f.Fd()), expiryAttribute, text[:])
	if err != nil { // systems differ in how they report a missing attribute
		return ""
	}
	return string(text[:n])
}
