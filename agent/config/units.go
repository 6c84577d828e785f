package config

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/usertext"
)

// Duration is a time.Duration that is written as in Go ("1h30m") or in whole days ("7d").
type Duration time.Duration

// UnmarshalText reads what usertext.Duration does.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := api.ParseDuration(string(b))
	if err == nil {
		*d = Duration(v)
	}
	return err
}

// MarshalText writes the shortest form that UnmarshalText reads.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d Duration) String() string { return usertext.FormatDuration(time.Duration(d)) }

// Set reads the short form, MIN or MIN:MAX, which the flag and the file share.
func (d *DebounceConfig) Set(text string) error {
	quiet, most, both := strings.Cut(text, ":")
	var set DebounceConfig
	err := set.Min.UnmarshalText([]byte(quiet))
	if both && err == nil {
		err = set.Max.UnmarshalText([]byte(most))
	}
	if err == nil && set.Min == 0 {
		return errors.New("want a time such as 1s; for hardly any delay, use 1ms in place of zero")
	}
	outOfOrder := both && set.Max < set.Min
	if err != nil || set.Min < 0 || outOfOrder {
		return errors.New("want a time such as 1s, or the least and the most: 1s:4s")
	}
	*d = set
	return nil
}

// Size is a number of bytes, written with a binary unit ("256MiB") or without one.
type Size uint64

var sizeUnits = []struct {
	name  string
	bytes uint64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}}

// UnmarshalText reads "256MiB", "10GiB" or a number of bytes. "256M" means the same as "256MiB", as it does to systemd.
func (z *Size) UnmarshalText(b []byte) error {
	digits := strings.TrimRight(string(b), "TGMKiB")
	name, unit := string(b[len(digits):]), uint64(1)
	known := name == ""
	for _, u := range sizeUnits {
		if name == u.name || name == u.name[:1] || name+"B" == u.name {
			unit, known = u.bytes, true
		}
	}
	n, err := strconv.ParseUint(strings.TrimSpace(digits), 10, 64)
	if err != nil || !known || n > math.MaxInt64/unit {
		return fmt.Errorf("want a size such as 4096, 64KiB, 256MiB or 2GiB, not %q", b)
	}
	*z = Size(n * unit)
	return nil
}

// MarshalText writes the size in the largest unit that divides it.
func (z Size) MarshalText() ([]byte, error) { return []byte(z.String()), nil }

func (z Size) String() string {
	for _, u := range sizeUnits {
		if z != 0 && uint64(z)%u.bytes == 0 && u.bytes > 1 {
			return fmt.Sprintf("%d%s", uint64(z)/u.bytes, u.name)
		}
	}
	return strconv.FormatUint(uint64(z), 10)
}

// FileMode holds permission bits, written in octal ("0640"). Zero means that none were given.
type FileMode uint32

// decimalMode marks a mode that a tool wrote as a decimal number, which the other bits hold.
const decimalMode FileMode = 1 << 31

// UnmarshalText reads three or four octal digits up to 0777, or nothing for none given. A decimal number is no error
// here but of fault: earlier versions took it, so an agent starts with one in its configuration.
func (m *FileMode) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*m = 0
		return nil
	}
	if api.CheckDecimalMode(string(b)) != nil {
		decimal, err := strconv.ParseUint(string(b), 10, 16)
		*m = decimalMode | FileMode(decimal)
		return err
	}
	mode, err := api.ParseMode(string(b))
	if err == nil {
		*m = FileMode(mode)
	}
	return err
}

// fault is the error of a decimal number.
func (m FileMode) fault() error { return api.CheckDecimalMode(m.String()) }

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
