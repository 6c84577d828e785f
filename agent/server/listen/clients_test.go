package listen

import (
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"syncagent/agent/server/access"
)

func TestEndOfAClientCertificateIsAnnounced(t *testing.T) {
	const day = 24 * time.Hour
	start := time.Now()
	lasting := func(d time.Duration) *x509.Certificate {
		return &x509.Certificate{NotBefore: start, NotAfter: start.Add(d)}
	}
	year, next, hour := lasting(365*day), lasting(700*day), lasting(time.Hour)
	type use struct {
		cert          *x509.Certificate
		connected, at time.Duration
	}
	for name, c := range map[string]struct {
		uses []use
		at   time.Duration
		want bool
	}{
		"long before":             {[]use{{year, 0, 350 * day}}, 350 * day, false},
		"on an old connection":    {[]use{{year, 0, 352 * day}}, 352 * day, true},
		"shut out":                {[]use{{year, 0, 352 * day}}, 366 * day, true},
		"never came back":         {[]use{{year, 0, 352 * day}}, 380 * day, false},
		"replaced":                {[]use{{year, 0, 352 * day}, {next, 353 * day, 353 * day}}, 353 * day, false},
		"one of two is replaced":  {[]use{{year, 0, 353 * day}, {next, 353 * day, 353 * day}}, 353 * day, true},
		"short, and rotated":      {[]use{{hour, 0, 55 * time.Minute}}, 55 * time.Minute, false},
		"short, and not replaced": {[]use{{hour, 55 * time.Minute, 55 * time.Minute}}, 55 * time.Minute, true},
	} {
		l, raised := testListeners(Config{})
		for _, u := range c.uses {
			l.auth.ending.note("cn:kiosk", u.cert, start.Add(u.connected), start.Add(u.at))
			l.reportExpiry(start.Add(u.at))
		}
		l.reportExpiry(start.Add(c.at))
		if slices.Contains(raised.list(), "tls-ends client cn:kiosk") != c.want {
			t.Errorf("%s: %q", name, raised.list())
		}
	}
}

func TestCertificateCountsFromTheFirstRequest(t *testing.T) {
	uses := 0
	c := &conn{onUse: func(*access.Caller) { uses++ }}
	if err := c.setIdentity(func() (*access.Caller, error) { return &access.Caller{}, nil }); err != nil {
		t.Fatal(err)
	}
	c.recheck()
	before := uses
	if _, err := CallerOf(new(Listener).ConnContext(t.Context(), c)); err != nil {
		t.Fatal(err)
	}
	c.recheck()
	if before != 0 || uses != 2 {
		t.Errorf("%d uses before the request, %d after it and a recheck", before, uses)
	}
}
