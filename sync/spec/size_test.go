package spec

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSizeOfSettings(t *testing.T) {
	t.Parallel()
	text := func(n int) string { return "/" + strings.Repeat("x", n-1) }
	mirror := func(change func(*Mirror)) Entry {
		m := NewMirror()
		m.Prefix, m.Dir = "/a", "/a"
		change(&m)
		return &m
	}
	registration := func(r Registration) Entry {
		r.Path, r.Text, r.TTL = "/a/{self}", "a", Duration(time.Minute)
		return &r
	}
	for key, c := range map[string]struct {
		most  int
		entry func(n int) Entry
	}{
		"dir":     {4096, func(n int) Entry { return mirror(func(m *Mirror) { m.Dir = text(n) }) }},
		"exclude": {5000, func(n int) Entry { return mirror(func(m *Mirror) { m.Exclude = slices.Repeat([]string{"a"}, n) }) }},
		"waves":   {1000, func(n int) Entry { return mirror(func(m *Mirror) { m.Waves = slices.Repeat([]string{"1"}, n) }) }},
		"name":    {4096, func(n int) Entry { return registration(Registration{Name: text(n)}) }},
		"probe":   {64 << 10, func(n int) Entry { return registration(Registration{Probe: []string{text(n)}}) }},
	} {
		if faults := Check(c.entry(c.most), Context{}); len(faults) > 0 {
			t.Errorf("%s at its limit: %.200v", key, faults)
		}
		faults := Check(c.entry(c.most+1), Context{})
		if len(faults) != 1 || faults[0].Key != key || !strings.Contains(faults[0].Message, "the limit is") {
			t.Errorf("%s beyond its limit: %.200v", key, faults)
		}
	}
}
