package api

import (
	"time"

	"github.com/dustin/go-humanize"

	"syncagent/internal/filemode"
	"syncagent/internal/text/usertext"
)

// ParseDuration is usertext.Duration.
func ParseDuration(s string) (time.Duration, error) { return usertext.Duration(s) }

// ParseMode reads permission bits from three or four octal digits, up to 0777, with or without 0o before them.
func ParseMode(s string) (uint16, error) { return filemode.Parse(s) }

// CheckDecimalMode refuses permission bits that a tool wrote as a decimal number, such as 416 for 0640.
func CheckDecimalMode(s string) error { return filemode.CheckDecimal(s) }

// ByteCount formats a size for people, such as 1.5 GiB.
func ByteCount(n uint64) string { return humanize.IBytes(n) }

// UTC formats a time for people who may be anywhere.
func UTC(t time.Time) string { return t.UTC().Format(time.DateTime + " UTC") }
