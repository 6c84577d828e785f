package spec

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/text/usertext"
)

// Duration is a time.Duration that is written as in Go ("1h30m") or in whole days ("7d").
type Duration time.Duration

// UnmarshalText reads what usertext.Duration does.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := usertext.Duration(string(b))
	if err == nil {
		*d = Duration(v)
	}
	return err
}

// MarshalText writes the shortest form that UnmarshalText reads.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d Duration) String() string { return usertext.FormatDuration(time.Duration(d)) }

// FileMode holds permission bits, written in octal ("0640"). Zero means that none were given.
type FileMode uint32

// decimalMode marks a mode that a tool wrote as a decimal number, which the other bits hold.
const decimalMode FileMode = 1 << 31

// UnmarshalText reads three or four octal digits up to 0777, or nothing for none given. A decimal number is no error
// here but of Fault: earlier versions took it, so an agent starts with one in its configuration.
func (m *FileMode) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*m = 0
		return nil
	}
	if filemode.CheckDecimal(string(b)) != nil {
		decimal, err := strconv.ParseUint(string(b), 10, 16)
		*m = decimalMode | FileMode(decimal)
		return err
	}
	mode, err := filemode.Parse(string(b))
	if err == nil {
		*m = FileMode(mode)
	}
	return err
}

// Fault is the error of a decimal number.
func (m FileMode) Fault() error { return filemode.CheckDecimal(m.String()) }

// Bits returns the permission bits, also of a mode that has a Fault.
func (m FileMode) Bits() FileMode { return m &^ decimalMode }

// MarshalText writes four octal digits, or nothing for none given.
func (m FileMode) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

func (m FileMode) String() string {
	if m == 0 {
		return ""
	}
	if m&decimalMode != 0 {
		return strconv.Itoa(int(m &^ decimalMode))
	}
	return fmt.Sprintf("%04o", uint32(m))
}

// Share is a part of a whole, written as "0.5" or "50%". Zero means that none was given.
type Share float64

// UnmarshalText reads a number above 0 up to 1, or a percentage.
func (s *Share) UnmarshalText(b []byte) error {
	text, percent := strings.CutSuffix(string(b), "%")
	v, err := strconv.ParseFloat(text, 64)
	if percent {
		v /= 100
	}
	if err != nil || !(v > 0 && v <= 1) {
		return fmt.Errorf("want a part such as 0.5 or 50%%, above 0 and at most 1, not %q", b)
	}
	*s = Share(v)
	return nil
}

// MarshalText writes the number, or nothing for none given.
func (s Share) MarshalText() ([]byte, error) {
	if s == 0 {
		return nil, nil
	}
	return strconv.AppendFloat(nil, float64(s), 'g', -1, 64), nil
}

// Choice is a setting that is true, false, or left out. Leaving it out means something else than either word.
type Choice int

// The values of a Choice.
const (
	Unset Choice = iota
	True
	False
)

// UnmarshalText reads the words that other settings take for true and false, or nothing for Unset.
func (c *Choice) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*c = Unset
		return nil
	}
	is, err := strconv.ParseBool(string(b))
	if err != nil {
		return fmt.Errorf("want true or false, not %q", b)
	}
	*c = False
	if is {
		*c = True
	}
	return nil
}

// MarshalText writes what UnmarshalText reads.
func (c Choice) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

func (c Choice) String() string { return [...]string{Unset: "", True: "true", False: "false"}[c] }
