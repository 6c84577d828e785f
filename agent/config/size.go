package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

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
