package template

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"syncagent/internal/text/lazyregexp"
)

// wide matches a verb with a width or a precision of four digits.
var wide = lazyregexp.New(`%[-+# 0-9.\[\]*]*\d{4}`)

// printf is that of fmt for formats that cannot make much of little. It fails where fmt would write a complaint.
func printf(format string, args ...any) (string, error) {
	if format == "%T" && len(args) == 1 {
		return fmt.Sprintf("%T", native(args[0])), nil
	}
	verbs := strings.ReplaceAll(format, "%%", "")
	flags, letters := splitVerbs(verbs)
	starred := strings.Contains(flags, "*")
	longest, padding := 1000, 0 // every element of a list is padded
	if flags != "" {
		padding = widest(verbs)
	}
	for i, a := range args {
		s := size{left: maxRead}
		s.take(a, 0)
		longest = max(longest, maxRead-s.left+s.items*padding)
		if n := reflect.ValueOf(a); starred && n.CanInt() && (n.Int() > 999 || n.Int() < -999) {
			return "", errWide
		}
		args[i] = printable(a, starred || strings.Contains(letters, "T"))
	}
	if (len(flags) > 3 && wide().MatchString(verbs)) || len(letters)*longest > 4*MaxText {
		return "", errWide
	}
	text := fmt.Sprintf(format, args...)
	if strings.Contains(letters, "p") || (strings.Contains(text, complaint) && complains(format, args)) {
		if slices.ContainsFunc(args, missing) {
			return "", errArgument
		}
		return "", errors.New("the arguments do not fit the format: it needs one for each verb, such as %d for a whole number and %v for any value")
	}
	return text, nil
}

// splitVerbs returns all that stands between % and the verbs of a format, and the verbs.
func splitVerbs(format string) (flags, letters string) {
	var f, l strings.Builder
	for _, rest, more := strings.Cut(format, "%"); more; _, rest, more = strings.Cut(rest, "%") {
		verb := strings.TrimLeft(rest, "-+# 0123456789.[]*")
		f.WriteString(rest[:len(rest)-len(verb)])
		l.WriteString(verb[:min(1, len(verb))])
	}
	return f.String(), l.String()
}

// printable returns an argument of printf such that all numbers take the same verbs, and times only those of texts. The width for * and the
// argument of %T have to stay Go integers.
func printable(v any, keepInts bool) any {
	switch v.(type) {
	case int, int64:
		if !keepInts {
			n, _ := numberOf(v)
			return write(n)
		}
	}
	if object, ok := v.(fmt.Stringer); ok && !reflect.ValueOf(v).CanInt() {
		return object.String()
	}
	return v
}

// complaint begins all that fmt writes in place of an error.
const complaint = "%!"

// complains reports whether a complaint in the result of printf comes from fmt, and not from the format or an argument.
func complains(format string, args []any) bool {
	texts, _ := withoutTexts(args).([]any)
	return strings.Contains(fmt.Sprintf(strings.ReplaceAll(format, "!", "_"), texts...), complaint)
}

func withoutTexts(v any) any {
	if _, isText := v.(string); isText {
		return ""
	}
	all, err := elements(v)
	if err != nil {
		return v
	}
	list := make([]any, len(all))
	for i := range all {
		list[i] = withoutTexts(all[i])
	}
	return list
}

// padded matches the start of a verb up to its last width or precision.
var padded = lazyregexp.New(`%[-+# 0-9.\[\]*]*[0-9*]`)

// widest returns at least the largest width or precision of a format whose numbers have up to three digits.
func widest(format string) (width int) {
	for at := padded().FindStringIndex(format); at != nil; at = padded().FindStringIndex(format) {
		for number := range strings.FieldsFuncSeq(format[at[0]:at[1]], func(c rune) bool { return c != '*' && !unicode.IsDigit(c) }) {
			n, err := strconv.Atoi(number)
			if err != nil || n > 999 {
				return 999
			}
			width = max(width, n)
		}
		format = format[at[1]:]
	}
	return width
}

var errWide = errors.New("the result could be too long: want widths up to 999, and fewer verbs")
