package filemode

import (
	"fmt"
	"strconv"
	"strings"
)

// Parse reads permission bits from three or four octal digits, up to 0777, with or without 0o before them.
func Parse(s string) (uint16, error) {
	s = strings.TrimPrefix(s, "0o")
	if err := CheckDecimal(s); err != nil {
		return 0, err
	}
	v, err := strconv.ParseUint(s, 8, 32)
	if err != nil || len(s) < 3 || len(s) > 4 || v == 0 || v > 0o777 {
		return 0, fmt.Errorf("want permission bits such as 0640, not %q", s)
	}
	return uint16(v), nil
}

// CheckDecimal refuses permission bits that a tool wrote as a decimal number: YAML takes 0640 for the number 416, and
// read as octal digits that would let others write what the owner may only read.
func CheckDecimal(s string) error {
	decimal, notDecimal := strconv.ParseUint(s, 10, 32)
	octal, notOctal := strconv.ParseUint(s, 8, 32)
	digits := len(s) == 3 && s[0] != '0' && notDecimal == nil
	meant := notOctal == nil && usualMode(octal) && octal != 0o511 // which is 0777 far more often
	if !digits || meant || !usualMode(decimal) {
		return nil
	}
	return fmt.Errorf("%s is the decimal number of the mode %04o: write %q", s, decimal, fmt.Sprintf("%04o", decimal))
}

// usualMode reports whether the owner may read, and the group no more than the owner, and all others no more than the group.
func usualMode(mode uint64) bool {
	owner, group, others := mode>>6, mode>>3&7, mode&7
	return owner <= 7 && owner&4 != 0 && group&^owner == 0 && others&^group == 0
}
